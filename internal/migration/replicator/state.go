package replicator

import (
	"fmt"
	"net"
	"strconv"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/migration/filter"
	"github.com/phxsql/phxsql/internal/mysql/endpoint"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// State is the replicated setting that describes the source server and the state of the import.
type State struct {
	Host     string `json:"host"`
	Port     int    `json:"port"`
	User     string `json:"user"`
	Password []byte `json:"password"`     // encrypted with the cluster secret
	CA       string `json:"ca,omitempty"` // PEM of the CA that signed the source's certificate
	// TLS is the TLS mode for connections to the source.
	TLS endpoint.TLSMode `json:"tls,omitempty"`
	// Pins identifies the source in the default TLS mode; see endpoint.Endpoint.
	Pins string `json:"pins,omitempty"`
	// Others holds the host:port addresses of the source's other members, if the source is a
	// cluster. The leader can replicate from any of them.
	Others []string `json:"others,omitempty"`

	// Primary is true once the source is known to be a PhxSQL cluster; see reporter.
	Primary bool `json:"primary,omitempty"`

	// GTIDs is the GTID set that the cluster's copy of the data contained when replication began.
	// It is empty if the source has no GTIDs. A large set is stored in separate settings, and this
	// field then refers to them. State.initial returns the set in either case.
	GTIDs string `json:"gtids,omitempty"`
	// File, Position, UUID and Numbers are used only if the source has no GTIDs. File and Position
	// are the binary log position at which replication began. UUID is the source's server_uuid. The
	// cluster assigns GTIDs to the source's transactions, and Numbers is the UUID part of these
	// GTIDs.
	File     string `json:"file,omitempty"`
	Position uint64 `json:"position,omitempty"`
	UUID     string `json:"uuid,omitempty"`
	Numbers  string `json:"numbers,omitempty"`

	// Anchor identifies the source's binary log at the start of the import.
	Anchor anchor `json:"anchor,omitzero"`

	// Settings holds checksums of the source's settings at the start of the import; see settingSums.
	Settings map[string]uint32 `json:"settings,omitempty"`

	// Filter selects what is replicated.
	Filter    filter.Filter `json:"filter,omitzero"`
	Protected protected     `json:"protected,omitempty"`
	// From is the position in the cluster's log at which the transactions of this import begin. Own
	// is the UUID part of the GTIDs for statements that the import itself issues, such as CREATE
	// USER. The first leader of the import sets both fields.
	From paxos.Instance `json:"from,omitempty"`
	Own  string         `json:"own,omitempty"`
	// Overridden counts the transactions that the operator has skipped or replaced.
	Overridden int `json:"overridden,omitempty"`
	// Computed lists the tables for which a replicated ALTER TABLE made each member compute column
	// values, oldest first. Stale lists the tables whose rows differ and must be copied from the
	// source again; until then, their row events are omitted. Recopies is incremented whenever
	// Stale changes.
	Computed []table.Name `json:"computed,omitempty"`
	Stale    []table.Name `json:"stale,omitempty"`
	Recopies int          `json:"recopies,omitempty"`

	// Finishing is true while a cut-over is in progress. Force is true if that cut-over is allowed
	// to proceed without the source.
	Finishing bool `json:"finishing,omitempty"`
	Force     bool `json:"force,omitempty"`
	// Since is when the latest cut-over or abort began. The field ReadOnly is true if the cluster
	// leaves the source's read-only mode as it is. That happens if the source was already
	// read-only. It also happens if a forced cut-over cannot make the source read-only, for example
	// because the source is unreachable.
	Since    time.Time `json:"since,omitzero"`
	ReadOnly bool      `json:"read_only,omitempty"`
	// Accept names the cut-over checks that the operator has waived.
	Accept []string `json:"accept,omitempty"`
	// Notices lists the problems that were found before the cut-over and were not serious enough to
	// prevent it.
	Notices []api.Problem `json:"notices,omitempty"`
	// HadReadOnly means that the source had read_only on, but not super_read_only, before the
	// cut-over. If the cut-over is undone, read_only stays on.
	HadReadOnly bool `json:"had_read_only,omitempty"`
	// HadPersisted means that the operator had already persisted super_read_only = ON on the source.
	// If the cut-over is undone, that value stays.
	HadPersisted bool `json:"had_persisted,omitempty"`
	// LocksRequested is true once a cut-over has asked the operator to stop the writers that
	// read_only does not apply to. From then on, the cluster does not copy the locks of those
	// accounts, nor a stop of the source's event scheduler.
	LocksRequested bool `json:"locks_requested,omitempty"`
	// Locks is true while lockedKey lists accounts that a cut-over may have locked on the source.
	Locks bool `json:"locks,omitempty"`
	// Aborting is true if the operator has aborted the import. The import ends once the leader's
	// server has applied the whole log.
	Aborting bool `json:"aborting,omitempty"`
	// Release is true if the source must be made writable again, because a failed or aborted
	// cut-over might have left it read-only, or its accounts locked.
	Release bool `json:"release,omitempty"`
	// Refused is the reason why the last cut-over failed, and Hint is the remedy.
	Refused string `json:"refused,omitempty"`
	Hint    string `json:"hint,omitempty"`

	at       paxos.Instance    // log position of this setting
	settings *journal.Settings // the settings that this one was read from; nil if it is not stored yet
}

// Mark is a checkpoint for a source without GTIDs. It records the file and position at which a
// transaction ends, and the GTID number that the cluster assigned to that transaction. A leader
// resumes reading at the checkpoint, and skips the transactions that the log already has.
type Mark struct {
	Numbers  string `json:"numbers"` // identifies the import that this checkpoint belongs to; equals its State.Numbers
	Number   int64  `json:"number"`
	File     string `json:"file"`
	Position uint64 `json:"position"`
}

// ReadState returns the state of the import, and false if the cluster does not replicate from a
// source.
func ReadState(s *journal.Settings) (State, bool) {
	st := stateKey.Get(s)
	st.at, st.settings = stateKey.ChangedAt(s), s
	// Report an active import even if the setting cannot be decoded. Otherwise, a member would
	// become the master and accept writes.
	return st, stateKey.IsSet(s)
}

// describeState formats a value of stateKey for the history of the settings, as user@host:port.
func describeState(value string) string {
	st, err := stateKey.Decode(value)
	if err != nil {
		return "unreadable"
	}
	return st.User + "@" + st.Addr()
}

// Addr returns the source's address as host:port.
func (st State) Addr() string { return net.JoinHostPort(st.Host, strconv.Itoa(st.Port)) }

// Addrs returns the addresses of the source and, if it is a cluster, of its other members.
func (st State) Addrs() []string { return append([]string{st.Addr()}, st.Others...) }

// initial returns the GTID set that the data contained when replication began.
func (st State) initial() (*gtid.Set, error) { return gtid.ParseSet(loadSet(st.settings, st.GTIDs)) }

// byPosition reports whether the source is read by file and position, so that the cluster assigns
// the GTIDs.
func (st State) byPosition() bool { return st.GTIDs == "" }

// sameSource reports whether a binary log stream or a comparison of rows can continue after the
// import's State has changed from st to o. It reports false if o belongs to another import, if the
// list of tables to copy again (Stale) has changed, or if the operator has skipped or replaced a
// transaction.
func (st State) sameSource(o State) bool {
	return st.Addr() == o.Addr() && st.Numbers == o.Numbers && st.GTIDs == o.GTIDs && st.File == o.File && st.Position == o.Position &&
		st.Overridden == o.Overridden && st.Recopies == o.Recopies
}

// mark returns the latest checkpoint (see the type Mark) of this import. If none has been recorded,
// it returns the position at which the import began.
func (st State) mark(s *journal.Settings) Mark {
	if m := markKey.Get(s); m.Numbers == st.Numbers && m.File != "" {
		return m
	}
	return Mark{Numbers: st.Numbers, File: st.File, Position: st.Position}
}

// unread describes, for the operator, the part of the source's binary log that the cluster may
// lack. An example is "the source's binary log after old.000002:8, except its first 7
// transactions". The position is that of the checkpoint m, and the count comes from the cluster's
// executed GTIDs.
func (m Mark) unread(executed *gtid.Set) string {
	text := fmt.Sprintf("the source's binary log after %s:%d", m.File, m.Position)
	if u, err := gtid.ParseUUID(m.Numbers); err == nil {
		if n := numbered(executed, u) - m.Number; n > 0 {
			text += fmt.Sprintf(", except its first %d transactions", n)
		}
	}
	return text
}

// numbered returns the largest n for which a set has all GTIDs from uuid:1 to uuid:n.
func numbered(executed *gtid.Set, uuid gtid.UUID) int64 {
	for s, list := range executed.Sources() {
		if s.UUID == uuid && s.Tag == "" && len(list) > 0 && list[0].First == 1 {
			return list[0].Last
		}
	}
	return 0
}
