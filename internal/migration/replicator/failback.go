package replicator

import (
	"context"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/remedy"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/cluster/settings"
	"github.com/phxsql/phxsql/internal/migration/acl"
	"github.com/phxsql/phxsql/internal/migration/failback"
	"github.com/phxsql/phxsql/internal/migration/importer"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/replication/binlogserver"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// formerKey is the setting that describes the source of the last cut-over.
const formerKey journal.Key[formerSource] = "follow.former"

// callFormer is the RPC that asks the leader to update the setting that describes the former source
// server (formerKey). It takes an api.FormerSource and returns the log position of the update.
var callFormer = peers.Declare[api.FormerSource, paxos.Instance]("follow_former")

type formerSource struct {
	api.FormerSource
	User string          `json:"user,omitempty"` // the account with which the import logged in
	Left sourceAtCutover `json:"left,omitzero"`
	// Security holds the import's TLS settings, which the commands of a failback also use.
	Security *api.SourceTLS `json:"security,omitempty"`
}

// recordCutover adds two things to c, the settings change that completes a cut-over. First, it
// stores the information about the source that a later failback needs. Second, it turns off the
// cluster's read-only mode. That mode is still on if this cluster was the primary before it became
// a standby.
func recordCutover(f *cutover, st State, left sourceAtCutover, now *journal.Settings, c *entry.Change) error {
	settings.ReadOnlyKey.Unset(c, now)
	former := formerSource{FormerSource: api.FormerSource{GTIDs: !st.byPosition()}, User: st.User, Left: left, Security: new(st.security())}
	for _, s := range append(f.announcements(), f.status()) {
		if s != nil && s.UUID != "" {
			former.UUID, former.Version = s.UUID, s.Version
		}
	}
	return formerKey.Set(c, former)
}

// describeFormer formats a value of formerKey for display in the settings history. It omits the
// password hash.
func describeFormer(value string) string {
	former, err := formerKey.Decode(value)
	if err != nil {
		return "unreadable"
	}
	return "MySQL " + former.Version + " " + former.UUID
}

// Failback lets the former source server replicate from the cluster after a cut-over.
type Failback struct {
	journal *journal.Journal
	peers   *peers.Peers
	change  journal.ChangeFunc
}

// NewFailback returns a Failback and registers its RPC handler. The change function modifies the
// cluster's replicated settings.
func NewFailback(j *journal.Journal, p *peers.Peers,
	change journal.ChangeFunc) *Failback {
	b := &Failback{j, p, change}
	callFormer.Handle(p, b.onFormer)
	return b
}

func (b *Failback) cutover() (e Ended, former formerSource, ok bool) {
	s, _ := b.journal.Settings()
	e, ok = lastCutover(s)
	return e, formerKey.Get(s), ok
}

// FormerSource describes the source server of the last cut-over. The binary log server needs this
// description when that server replicates from the cluster. The result is nil before the first
// cut-over.
func (b *Failback) FormerSource() *binlogserver.FormerSource {
	e, former, ok := b.cutover()
	if !ok {
		return nil
	}
	f := &binlogserver.FormerSource{
		File: e.File, Position: e.Position, Executed: e.GTIDs,
		InternalUsers: []string{acl.ImportUser, failback.User}, InternalSchemas: []string{importer.RecordSchema},
	}
	if !former.Left.Migrated.Empty() {
		f.Migrated = former.Left.Migrated
	}
	if v, err := importer.ParseVersion(former.Version); err == nil {
		f.UUID = former.UUID
		f.GTIDs = former.GTIDs
		f.NoKeyring = former.NoKeyring
		f.Version = v.Major*10000 + v.Minor*100 + v.Patch
		f.Users = []string{failback.User, former.User}
	}
	return f
}

// NativeHash returns the mysql_native_password hash of the account with which the former source
// server replicates from the cluster. It returns nil for any other user. The proxy calls it through
// proxy.Options.
func (b *Failback) NativeHash(user string) []byte {
	if user != failback.User {
		return nil
	}
	s, _ := b.journal.Settings()
	return formerKey.Get(s).NativeHash
}

var errNoCutover = api.Refused("no_cutover", "the cluster has not taken over from another server", "run 'phxsql import finish' first")

// SetFormerSource serves api.SetFormerSource.
func (b *Failback) SetFormerSource(ctx context.Context, req api.FormerSource) (api.FollowResult, error) {
	var at paxos.Instance
	if err := callFormer.CallLeader(ctx, b.peers, req, &at); err != nil {
		return api.FollowResult{}, err
	}
	err := b.journal.WaitThrough(ctx, at)
	e, former, _ := b.cutover()
	res := api.FollowResult{At: e.At, Source: e.Source, File: e.File, Position: e.Position, GTIDs: e.GTIDs,
		SourceFile: former.Left.File, SourcePosition: former.Left.Position}
	if !former.Left.Migrated.Empty() {
		res.Notices = append(res.Notices, api.Problem{
			Name:   problem.FailbackExcluded,
			Reason: "the source has the only copy of the excluded objects, so DDL that would change them, such as DROP DATABASE, stops its replication",
			Hint:   remedy.Of(problem.FailbackExcluded, remedy.English),
		})
	}
	return res, err
}

func (b *Failback) onFormer(ctx context.Context, _ paxos.NodeID, req api.FormerSource) (paxos.Instance, error) {
	s, err := b.change(ctx, func(now *journal.Settings) (entry.Change, error) {
		e, former, ok := b.cutover()
		switch _, replicates := ReadState(now); {
		case !ok || replicates:
			return entry.Change{}, errNoCutover
		case former.UUID != "" && former.UUID != req.UUID:
			return entry.Change{}, api.Refused("other_source", "the cluster has taken over from another server: "+e.Source+", with the UUID "+former.UUID,
				"specify that server")
		case e.Lost != "":
			return entry.Change{}, api.Refused("diverged", "the cut-over was forced, and the source may have transactions that the cluster lacks: "+e.Lost,
				"load a dump of the cluster into it instead")
		}
		former.FormerSource = req
		former.By = ""
		return formerKey.Change(req.By, former)
	})
	if err != nil {
		return 0, err
	}
	return s.At, nil
}
