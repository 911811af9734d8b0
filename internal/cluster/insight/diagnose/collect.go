package diagnose

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/paxos"
)

// requestTimeout limits the requests to one member, apart from the duration of a profile.
const requestTimeout = 20 * time.Second

// Options select what Collect includes.
type Options struct {
	Client *api.Client
	// Local holds the configurations of the nodes on this machine. If such a node does not provide its
	// files, they are read from its disk.
	Local []config.Config
	// Log, if not nil, returns the standard error of the node on this machine. It reaches further back
	// than a running node's memory.
	Log func(context.Context) (string, error)
	// Profile is the duration of the CPU profiles; 0 omits them.
	Profile time.Duration
	// Version is the release of this program.
	Version string
}

// Summary says what an archive contains and what it lacks.
type Summary struct {
	Time    time.Time `json:"time"`
	Version string    `json:"version"`
	Members []Member  `json:"members"`
	// Incomplete explains what is missing apart from the files of members.
	Incomplete []string `json:"incomplete,omitempty"`
}

// Member is what was collected from one member.
type Member struct {
	ID      paxos.NodeID `json:"id"`
	Name    string       `json:"name,omitempty"`
	Address string       `json:"address,omitempty"`
	Version string       `json:"version,omitempty"`
	// Directory holds the member's files in the archive. It is empty if there are none.
	Directory string `json:"directory,omitempty"`
	// Incomplete explains which files are missing.
	Incomplete []string `json:"incomplete,omitempty"`

	files    []api.DiagnosticFile
	reported bool // the member has responded to api.GetDiagnostics
}

// Complete reports whether nothing is missing.
func (s Summary) Complete() bool {
	return len(s.Incomplete) == 0 && !slices.ContainsFunc(s.Members, func(m Member) bool { return len(m.Incomplete) > 0 })
}

// Collect gathers the archive. It fails only if there is nothing to put into it.
func Collect(ctx context.Context, o Options) (*Archive, error) {
	sources := discover(ctx, o.Client)
	a := &Archive{Summary: Summary{Time: time.Now().UTC(), Version: o.Version}}
	a.addMembers(queryAll(ctx, o, sources), listedMembers(sources))
	for i := range o.Local {
		a.addLocal(ctx, &o.Local[i])
	}
	if !slices.ContainsFunc(sources, func(s source) bool { return s.err == nil }) {
		if !slices.ContainsFunc(a.Summary.Members, func(m Member) bool { return len(m.files) > 0 }) {
			return nil, sources[0].err
		}
		a.Summary.Incomplete = append(a.Summary.Incomplete, "no node has listed the members; name the others with --addr")
	}
	if o.Log != nil {
		a.addLog(ctx, o.Log)
	}
	for i, m := range a.Summary.Members {
		if len(m.files) > 0 {
			a.Summary.Members[i].Directory = fmt.Sprintf("member-%d", m.ID)
		}
	}
	slices.SortFunc(a.Summary.Members, func(x, y Member) int { return cmp.Compare(x.ID, y.ID) })
	return a, ctx.Err()
}

// queryAll queries the sources concurrently. It skips a second address of the same node.
func queryAll(ctx context.Context, o Options, sources []source) []Member {
	ctx, cancel := context.WithTimeout(ctx, o.Profile+requestTimeout)
	defer cancel()
	var distinct []source
	for _, s := range sources {
		if s.err != nil || !slices.ContainsFunc(distinct, func(d source) bool { return d.status.Self == s.status.Self }) {
			distinct = append(distinct, s)
		}
	}
	members := make([]Member, len(distinct))
	var wg sync.WaitGroup
	for i, s := range distinct {
		wg.Go(func() { members[i] = query(ctx, o.Client.At(s.addr), s, o.Profile) })
	}
	wg.Wait()
	return members
}

// query collects the files at one address. It also tries a node that has not returned its status,
// because a deadlock may affect only the status. The ID in the result is 0 if nothing has responded.
func query(ctx context.Context, c *api.Client, s source, profile time.Duration) Member {
	m := Member{ID: s.status.Self, Address: s.addr}
	if e, ok := errors.AsType[*api.Error](s.err); ok && e.Status < http.StatusInternalServerError && !api.IsUnresponsive(e) {
		m.Incomplete = []string{api.OneLine(e.Reason)} // the node is unreachable, or refuses the caller
		return m
	}
	var d api.Diagnostics
	var err error
	var wg sync.WaitGroup
	wg.Go(func() { d, err = api.GetDiagnostics.Call(ctx, c, api.DiagnosticsQuery{Profile: profile}) })
	m.add(gather(ctx, clusterParts(c, s), requestTimeout))
	wg.Wait()
	const lacks = "no profiles, configuration or log of mysqld: "
	switch {
	case err == nil:
		m.ID, m.Version = d.Node, d.Version
		m.reported = true
		m.add(d)
	case len(m.files) == 0:
		m.Incomplete = []string{api.OneLine(err.Error())}
	default:
		m.Incomplete = append(m.Incomplete, lacks+api.OneLine(err.Error()))
	}
	return m
}

// clusterParts returns the parts that come from the routes that all releases have.
func clusterParts(c *api.Client, s source) []part {
	return []part{
		{"status.json", func(context.Context) ([]byte, error) { return sanitized(s.status, s.err) }},
		{"events.json", func(ctx context.Context) ([]byte, error) { return sanitized(api.GetWhy.Call(ctx, c, api.WhyQuery{})) }},
		{"settings.json", func(ctx context.Context) ([]byte, error) { return sanitized(api.GetSettings.Call(ctx, c)) }},
		{"settings-history.json", func(ctx context.Context) ([]byte, error) { return sanitized(api.GetSettingsHistory.Call(ctx, c)) }},
		{"node.log", func(ctx context.Context) ([]byte, error) {
			res, err := api.GetEvents.Call(ctx, c, api.EventsQuery{})
			sanitize(&res)
			var log strings.Builder
			for _, e := range res.Events {
				log.WriteString(formatRecord(e))
			}
			return []byte(log.String()), err
		}},
	}
}

// sanitized encodes a response without secrets and row data. It does not modify the response.
func sanitized[T any](response T, err error) ([]byte, error) {
	if err != nil {
		return nil, err
	}
	own, err := deepCopy(response)
	if err != nil {
		return nil, err
	}
	sanitize(&own)
	return encode(own)
}

var fileName = regexp.MustCompile(`^\w[\w.-]*$`)

// add takes the files that m does not have yet.
func (m *Member) add(d api.Diagnostics) {
	for _, f := range d.Files {
		switch {
		case !fileName.MatchString(f.Name) || len(f.Content) > maxFile:
			m.Incomplete = append(m.Incomplete, "a file has an invalid name or size")
		case !m.has(f.Name):
			m.files = append(m.files, f)
		}
	}
	for _, f := range d.Missing {
		m.Incomplete = append(m.Incomplete, fmt.Sprintf("no %s: %s", f.Name, f.Reason))
	}
}

func (m *Member) has(name string) bool {
	return slices.ContainsFunc(m.files, func(f api.DiagnosticFile) bool { return f.Name == name })
}

// member returns the entry for an ID, which it creates if necessary.
func (a *Archive) member(id paxos.NodeID) *Member {
	i := slices.IndexFunc(a.Summary.Members, func(m Member) bool { return m.ID == id })
	if i < 0 {
		i = len(a.Summary.Members)
		a.Summary.Members = append(a.Summary.Members, Member{ID: id})
	}
	return &a.Summary.Members[i]
}

// addMembers records the results of the queries, and why each of the other listed members is missing.
func (a *Archive) addMembers(results []Member, listed []api.MemberStatus) {
	failures := map[string][]string{} // by address
	for _, r := range results {
		if i := slices.IndexFunc(listed, func(l api.MemberStatus) bool { return l.AdminAddr == r.Address }); r.ID == 0 && len(r.files) > 0 && i >= 0 {
			r.ID = listed[i].ID // the responses do not say which node has sent them
		}
		if r.ID == 0 {
			failures[r.Address] = r.Incomplete
		} else if m := a.member(r.ID); m.Address == "" {
			*m = r
		}
	}
	for _, l := range listed {
		m := a.member(l.ID)
		m.Name, m.Version = l.Name, cmp.Or(m.Version, l.Version)
		if m.Address == "" {
			m.Address, m.Incomplete = l.AdminAddr, []string{"unreachable: " + whyUnreachable(l.AdminAddr, failures[l.AdminAddr])}
			delete(failures, l.AdminAddr)
		}
	}
	for _, r := range results {
		if why, failed := failures[r.Address]; failed {
			a.Summary.Incomplete = append(a.Summary.Incomplete, why...)
		}
	}
}

func whyUnreachable(addr string, failures []string) string {
	switch {
	case addr == "":
		return "no other member knows its admin address; name it with --addr"
	case len(failures) == 0:
		return "another node responds at its address"
	}
	return strings.Join(failures, "; ")
}

// addLocal reads the files of a node on this machine from its disk, unless the node has provided them.
func (a *Archive) addLocal(ctx context.Context, c *config.Config) {
	m := a.member(c.Node.ID)
	if m.reported {
		return
	}
	parts := machineParts(c)
	if !m.has("events.json") {
		parts = append(parts, part{"events.json", func(context.Context) ([]byte, error) {
			return storedEvents(c)
		}})
	}
	m.Name = cmp.Or(m.Name, c.DisplayName())
	m.add(gather(ctx, parts, partTimeout))
	m.Incomplete = append(m.Incomplete, "its configuration and the log of mysqld were read from the disk, because the node has not provided them")
}

func (a *Archive) addLog(ctx context.Context, read func(context.Context) (string, error)) {
	d := gather(ctx, []part{{"local-node.log", func(ctx context.Context) ([]byte, error) {
		log, err := read(ctx)
		return []byte(filterNodeLog(log)), err
	}}}, requestTimeout)
	a.files = d.Files
	for _, f := range d.Missing {
		a.Summary.Incomplete = append(a.Summary.Incomplete, fmt.Sprintf("no %s: %s", f.Name, f.Reason))
	}
}
