package incident

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/mysql/logtext"
	"github.com/phxsql/phxsql/internal/platform/display"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/internal/proxy/limit"
	"github.com/phxsql/phxsql/internal/sql/fingerprint"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/paxos"
)

// proof shows that a connection has caused a crash. The zero value proves nothing.
type proof struct {
	connection uint32
	query      string // the statement according to the server, if known
	text       string
}

// cause is a statement that has crashed a server. The pattern is empty if no rule may refuse the statement.
type cause struct {
	member  paxos.NodeID // whose server has crashed
	pattern fingerprint.Pattern
	user    string
	at      time.Time
}

// suspects describes the statements that were running at a failure.
type suspects struct {
	list  []events.Suspect
	cause cause
	// connections has the proxy.Running.GreetingID of each session that was running a statement like the cause.
	connections []uint32
}

// findSuspects groups the statements by user and fingerprint. It omits those that have run for less than minimum.
func findSuspects(running []proxy.Running, p proof, minimum time.Duration) (s suspects) {
	slices.SortStableFunc(running, func(a, b proxy.Running) int { return cmp.Compare(b.Took, a.Took) })
	at := slices.IndexFunc(running, func(r proxy.Running) bool { return r.Connection == p.connection })
	if at >= 0 {
		running = slices.Concat(running[at:at+1], running[:at], running[at+1:])
	}
	groups := map[[2]string]int{}
	for _, r := range running {
		key := [2]string{r.User, digestOf(r)}
		i, listed := groups[key]
		if r.Took < minimum || (!listed && len(s.list) == events.MaxSuspects) {
			continue
		}
		if !listed {
			i = len(s.list)
			groups[key] = i
			text := cmp.Or(logtext.Line(r.Text, r.Syntax, logtext.Aborted, events.MaxSuspectStatement), "(unknown text)")
			s.list = append(s.list, events.Suspect{Statement: text, Account: accountOf(r), Took: r.Took})
		}
		s.list[i].Sessions++
		if at >= 0 && i == 0 {
			s.connections = append(s.connections, r.GreetingID)
		}
	}
	if at >= 0 {
		s.list[0].Proof = p.text
		s.cause = cause{pattern: patternOf(running[0], p.query), user: running[0].User}
	}
	return s
}

func digestOf(r proxy.Running) string {
	var digests strings.Builder
	for f := range fingerprint.Each(r.Text, r.Syntax.Mode) {
		digests.WriteString(f.Digest())
	}
	return digests.String()
}

// patternOf returns the pattern of the statement that has crashed, or "" if that is in doubt. The server's report
// selects one of several statements, and has the text behind EXECUTE.
func patternOf(r proxy.Running, reported string) fingerprint.Pattern {
	if r.Partial {
		return ""
	}
	sent := patternsOf(r.Text, r.Syntax.Mode)
	if len(sent) != 1 || strings.HasPrefix(string(sent[0]), "execute ") {
		named := patternsOf(reported, r.Syntax.Mode)
		if len(named) == 0 || (len(sent) != 1 && !slices.Contains(sent, named[0])) {
			return ""
		}
		sent = named
	}
	if limit.IsControl(string(sent[0])) { // sessions cannot work without these
		return ""
	}
	if strings.HasPrefix(string(sent[0]), "execute ") { // the name can stand for any statement
		return ""
	}
	return sent[0]
}

func patternsOf(text string, mode sqltext.Mode) (patterns []fingerprint.Pattern) {
	for f := range fingerprint.Each(text, mode) {
		patterns = append(patterns, f.Pattern())
	}
	return patterns
}

func accountOf(r proxy.Running) string {
	const maxUser = 128
	host := "localhost"
	if r.Client.IsValid() {
		host = r.Client.Unmap().String()
	}
	return logtext.Printable(display.Clip(r.User, maxUser)) + "@" + host
}
