package api

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/platform/rowdata"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// FollowStart names the source server and the position at which replication starts.
type FollowStart struct {
	Host string `json:"host"`
	Port int    `json:"port"`
	// Others lists further addresses (host:port) of the source, if the source is another cluster.
	// The first address that responds is used.
	Others []string `json:"others,omitempty"`
	// User is an account that may read the source's binary log (REPLICATION SLAVE, REPLICATION
	// CLIENT). For the cut-over, it must also be allowed to make the server read-only.
	User     string `json:"user"`
	Password string `json:"password"`
	// CA is the PEM certificate of the authority that signed the source server's certificate. If CA
	// is set, the server must use TLS with a certificate from that authority.
	CA string `json:"ca,omitempty"`
	// TLS is the TLS mode if CA is not set: true, skip-verify or false. By default, the server must
	// use TLS with a certificate that matches Pins.
	TLS string `json:"tls,omitempty"`
	// Pins holds the server's certificate or its CA, as in SourceTLS. By default, the leader pins
	// what the server presents first.
	Pins string `json:"pins,omitempty"`
	// GTIDs is the set of transactions that the cluster already has, if the source uses GTIDs.
	// Otherwise File and Position locate the first missing transaction in the source's binary log.
	GTIDs    string `json:"gtids,omitempty"`
	File     string `json:"file,omitempty"`
	Position uint64 `json:"position,omitempty"`
	// Include and Exclude select databases and tables, by patterns such as db or db.table*.
	Include []string `json:"include,omitempty"`
	Exclude []string `json:"exclude,omitempty"`
	// Back is true for 'phxsql standby rejoin': another cluster has taken over from this one in an
	// earlier cut-over, and now becomes the source. GTIDs then holds the other cluster's GTID set
	// as of that cut-over. All of this cluster's transactions must be in that set.
	Back bool `json:"back,omitempty"`
	// By is the caller's self-reported identity.
	By string `json:"by,omitempty"`
}

// The states of replication from a source server.
const (
	FollowNone      = ""
	FollowRunning   = "following"
	FollowFinishing = "finishing" // the source server is read-only, or about to be
)

// FollowStatus describes the source server and the progress of replication from it.
type FollowStatus struct {
	State  string `json:"state"`
	Source string `json:"source,omitempty"` // host:port
	// Version and UUID identify the source server.
	Version string `json:"version,omitempty"`
	UUID    string `json:"uuid,omitempty"`
	// Leading is true if this status comes from the leader.
	Leading bool `json:"leading,omitempty"`
	// Connected is set while the leader is reading the source's binary log.
	Connected bool `json:"connected"`
	// File and Position give the source's binary log position at the end of the last transaction
	// that has reached the cluster's log.
	File     string `json:"file,omitempty"`
	Position uint64 `json:"position,omitempty"`
	// Transactions is the number of transactions received since the leader began to replicate.
	Transactions uint64 `json:"transactions"`
	// Lag is how far the data in the leader's mysqld is behind the source.
	Lag Seconds `json:"lag_seconds"`
	// Unapplied is the number of transactions in the cluster's replicated log that the leader's
	// mysqld has not applied yet.
	Unapplied uint64 `json:"unapplied,omitempty"`
	// Paused describes the transaction that the cluster cannot apply, while the import is paused.
	// An operator must retry, skip or replace that transaction.
	Paused *FollowPause `json:"paused,omitempty"`
	// Notices is a list of warnings about accounts and scheduled events that need attention before
	// the cut-over.
	Notices []Problem `json:"notices,omitempty"`
	// Skipped holds the source's statements that the import has skipped because no member can
	// execute them, newest last. The operator must run them manually if they are needed.
	Skipped []rowdata.Value `json:"skipped,omitempty"`
	// SourceGTIDs is the source server's GTID set when it was last queried.
	SourceGTIDs string `json:"source_gtids,omitempty"`
	// Compared is the result of comparing rows with the source; empty until a comparison has begun.
	Compared *FollowCompared `json:"compared,omitempty"`
	Problem  *Problem        `json:"problem,omitempty"`
	// Security holds the TLS settings for the source, or for the source of the last cut-over. It is
	// set only in the responses of the routes for an import.
	Security *SourceTLS `json:"security,omitempty"`
	// Ended describes the last cut-over, if the cluster is not replicating.
	Ended *FollowResult `json:"ended,omitempty"`
}

// SourceTLS holds the TLS settings for connections to a source server; see FollowStart.
type SourceTLS struct {
	TLS string `json:"tls,omitempty"`
	CA  string `json:"ca,omitempty"`
	// Pins holds the remembered certificates in PEM format. A CA has the header Name, with the name
	// that it has certified for the server.
	Pins string `json:"pins,omitempty"`
}

// FollowTrust replaces the TLS settings of an import. Exactly one of Fingerprints, CA and TLS must
// be set; for the last two, see FollowStart.
type FollowTrust struct {
	// Fingerprints lists the SHA-256 fingerprints of the certificates to pin, as hexadecimal bytes
	// with colons. The source must present them now.
	Fingerprints []string `json:"fingerprints,omitempty"`
	CA           string   `json:"ca,omitempty"`
	TLS          string   `json:"tls,omitempty"`
	By           string   `json:"by,omitempty"`
}

func (r *FollowTrust) check() error {
	given := slices.DeleteFunc([]bool{len(r.Fingerprints) > 0, r.CA != "", r.TLS != ""}, func(is bool) bool { return !is })
	if len(given) != 1 {
		return BadRequest("bad_trust", "exactly one way to accept the source is required", "specify fingerprints, a CA, or a TLS mode")
	}
	return cmp.Or(checkTLSMode(r.TLS), checkBy(r.By))
}

func (r *FollowTrust) logAttrs() []any {
	return []any{telemetry.KeyReason, cmp.Or(strings.Join(r.Fingerprints, " "), r.TLS, "another CA"), telemetry.KeyUser, r.By}
}

func checkTLSMode(mode string) error {
	if !slices.Contains([]string{"", "true", "skip-verify", "false"}, mode) {
		return BadRequest("bad_tls", fmt.Sprintf("unknown TLS mode %q", mode), "omit it to require TLS, or use false for a source without TLS")
	}
	return nil
}

// FollowPause describes a transaction of the source that the cluster cannot apply.
type FollowPause struct {
	// GTID identifies the transaction. If the source does not use GTIDs, it is the GTID that the
	// cluster assigned.
	GTID         string          `json:"gtid"`
	AssignedGTID bool            `json:"numbered,omitempty"` // true if the cluster assigned the GTID, because the source uses no GTIDs
	Committed    time.Time       `json:"committed"`          // commit time on the source
	Since        time.Time       `json:"since"`
	Reason       rowdata.Message `json:"reason"`
	// Statement is the SQL text, or empty if the transaction consists of row changes. Schema is the
	// statement's default database.
	Statement rowdata.Value `json:"statement,omitempty"`
	Schema    string        `json:"schema,omitempty"`
	// Truncated is true if Statement holds only the beginning of the SQL text.
	Truncated bool `json:"truncated,omitempty"`
	// Replaceable is true if the operator can replace the transaction, with the action
	// ResumeReplace.
	Replaceable bool `json:"replaceable,omitempty"`
	// RowsDiffer reports that the table's rows already differed from the source's before this
	// transaction.
	RowsDiffer bool `json:"rows_differ,omitempty"`
}

// The actions of a FollowResume.
const (
	ResumeRetry   = "retry"
	ResumeSkip    = "skip"
	ResumeReplace = "replace"
)

// FollowResume is the operator's decision to retry, skip or replace the transaction at which an
// import is paused.
type FollowResume struct {
	Action string `json:"action"`
	// Statement is the SQL that replaces the transaction. With ResumeRetry, it is instead an
	// optional DDL statement to execute before the retry.
	Statement string `json:"statement,omitempty"`
	// GTID, if set, must match the GTID of the paused transaction.
	GTID string `json:"gtid,omitempty"`
	By   string `json:"by,omitempty"`
}

func (r *FollowResume) check() error {
	switch {
	case r.Action != ResumeRetry && r.Action != ResumeSkip && r.Action != ResumeReplace:
		return BadRequest("bad_action", fmt.Sprintf("unknown action %q", r.Action), "use retry, skip or replace")
	case r.Action == ResumeReplace && r.Statement == "", r.Action == ResumeSkip && r.Statement != "":
		return BadRequest("bad_statement", "replace requires a statement, and skip does not accept one", "")
	}
	return checkBy(r.By)
}

func (r *FollowResume) logAttrs() []any {
	return []any{telemetry.KeyReason, r.Action, telemetry.KeyGTIDs, r.GTID, telemetry.KeyUser, r.By}
}

// FollowCompared is the result of comparing the leader's rows with the source server's.
type FollowCompared struct {
	// Rows is the number of rows that the running comparison has checked, and RowsTotal is the
	// estimated total. Tables is the number of tables that are finished.
	Rows      int64 `json:"rows"`
	RowsTotal int64 `json:"about"`
	Tables    int64 `json:"tables"`
	// Done is when the last complete comparison ended.
	Done time.Time `json:"done,omitzero"`
	// Differ has one sentence for each chunk of rows that differs from the source's.
	Differ []string `json:"differ,omitempty"`
	// Differences describes each chunk of rows that differs, with the row keys in a separate field
	// so that they can be redacted.
	Differences []RowDifference `json:"differences,omitempty"`
	// Skipped are tables that cannot be compared, with reasons.
	Skipped []rowdata.Message `json:"skipped,omitempty"`
	// Problem is the reason why the comparison is not running. The comparison is retried
	// automatically.
	Problem rowdata.Message `json:"problem,omitempty"`
}

// RowDifference describes rows of one table that differ.
type RowDifference struct {
	Summary string        `json:"summary"`        // contains no row values
	Keys    rowdata.Value `json:"keys,omitempty"` // keys of some of the differing rows
}

// String returns the summary, followed by the keys if there are any.
func (d RowDifference) String() string {
	if d.Keys == "" {
		return d.Summary
	}
	return d.Summary + ": " + string(d.Keys)
}

// SetDifferences sets Differences and Differ.
func (c *FollowCompared) SetDifferences(list []RowDifference) {
	c.Differences, c.Differ = list, nil
	for _, d := range list {
		c.Differ = append(c.Differ, d.String())
	}
}

// FollowCheck asks whether the leader can replicate from a source server. For the account and the
// TLS settings, see FollowStart.
type FollowCheck struct {
	Addrs    []string `json:"addrs"` // host:port; the first address that responds is used
	User     string   `json:"user"`
	Password string   `json:"password"`
	CA       string   `json:"ca,omitempty"`
	TLS      string   `json:"tls,omitempty"`
	Pins     string   `json:"pins,omitempty"`
	By       string   `json:"by,omitempty"`
}

// NotCompared is the name of the error that is returned if a cut-over is requested before the rows
// have been compared. The caller should retry later, or list this name in FollowFinish.Accept to
// skip the comparison.
const NotCompared = "not_compared"

// FollowFinish requests the cut-over from the source server.
type FollowFinish struct {
	// Force performs the cut-over even if rows differ. It also allows a cut-over without contacting
	// the source server, in case that server is lost or was made read-only by other means.
	Force bool `json:"force,omitempty"`
	// Accept lists the names of the safety checks to skip, such as NotCompared. It can also list
	// objects, as schema.name, that are allowed to be missing, different or not compared.
	Accept []string `json:"accept,omitempty"`
	// AwaitReadOnly applies if only the operator can stop the source's writes. After its checks, the
	// request waits several seconds for that. It then fails with source_writable, and can be repeated.
	AwaitReadOnly bool `json:"await_read_only,omitempty"`
	// Asked is the reason of the last such failure. The request fails after only a second if the reason has changed.
	Asked string `json:"asked,omitempty"`
	By    string `json:"by,omitempty"`
}

// FollowResult describes a cut-over.
type FollowResult struct {
	// At is when writes stopped, and Pause is how long they were stopped.
	At    time.Time `json:"at"`
	Pause Seconds   `json:"pause_seconds,omitempty"`
	// Source is the address of the source server. File and Position are the end of the imported
	// transactions in the cluster's own binary log. For a failback, the source server can replicate
	// from the cluster, starting at that position.
	Source   string `json:"source"`
	File     string `json:"file"`
	Position uint64 `json:"position"`
	// GTIDs is the set of all transactions that the cluster had at the cut-over, including
	// transactions from before replication began.
	GTIDs string `json:"gtids"`
	// SourceFile and SourcePosition are the end of the source's own binary log at the cut-over, if
	// it is known. They are set only in the response of SetFormerSource.
	SourceFile     string `json:"source_file,omitempty"`
	SourcePosition uint64 `json:"source_position,omitempty"`
	// Lost describes what may be missing after a cut-over without the source server.
	Lost string `json:"lost,omitempty"`
	// Notices is a list of warnings about the source, and about what differs between it and the
	// cluster.
	Notices []Problem `json:"notices,omitempty"`
}

// FollowAbort stops replication from the source server.
type FollowAbort struct {
	// Force aborts the import even if a member runs the previous release, which leaves the copy
	// writable.
	Force bool   `json:"force,omitempty"`
	By    string `json:"by,omitempty"`
}

// maxOthers is the maximum number of addresses in FollowStart.Others. No cluster has that many
// members.
const maxOthers = 16

// Address returns the source server's address as host:port.
func (r *FollowStart) Address() string { return net.JoinHostPort(r.Host, strconv.Itoa(r.Port)) }

func (r *FollowStart) check() error {
	switch set, err := gtid.ParseSet(r.GTIDs); {
	case r.Host == "" || r.Port < 1 || r.Port > 65535:
		return BadRequest("bad_source", fmt.Sprintf("%q is not a server address", r.Address()), "specify its host and port")
	case r.User == "":
		return BadRequest("bad_source", "no account on the source server is specified",
			"the account needs the REPLICATION SLAVE and REPLICATION CLIENT privileges")
	case err != nil:
		return badGTIDs(r.GTIDs)
	case r.Back && set.Empty():
		return BadRequest("bad_place", "the position at which the other cluster took over is not specified", "see 'phxsql import status' on that cluster")
	case len(r.Others) > 0 && set.Empty():
		return BadRequest("bad_source", "a source without GTIDs can have only one address", "specify a single address")
	case len(r.Others) > maxOthers || slices.ContainsFunc(r.Others, func(a string) bool { _, _, err := net.SplitHostPort(a); return err != nil }):
		return BadRequest("bad_source", fmt.Sprintf("%q are not valid member addresses", r.Others),
			fmt.Sprintf("specify each as HOST:PORT, and at most %d", maxOthers))
	case set.Empty() == (r.File == ""):
		return BadRequest("bad_place", "the start position is not specified",
			"specify either the GTID set that the data contains, or a file and position in the source server's binary log")
	}
	return cmp.Or(checkTLSMode(r.TLS), checkBy(r.By))
}

func (r *FollowStart) logAttrs() []any {
	return []any{telemetry.KeyFrom, r.Address(), telemetry.KeyGTIDs, r.GTIDs, telemetry.KeyFile, r.File, telemetry.KeyUser, r.By}
}

func (r *FollowCheck) check() error {
	if len(r.Addrs) == 0 || len(r.Addrs) > 1+maxOthers || r.User == "" {
		return BadRequest("bad_source", "no valid source server is specified", "specify its addresses and an account")
	}
	return checkBy(r.By)
}

func (r *FollowCheck) logAttrs() []any {
	return []any{telemetry.KeyFrom, r.Addrs, telemetry.KeyUser, r.By}
}

func (r *FollowFinish) check() error { return checkBy(r.By) }

func (r *FollowFinish) logAttrs() []any { return []any{telemetry.KeyUser, r.By} }

func (r *FollowAbort) check() error { return checkBy(r.By) }

func (r *FollowAbort) logAttrs() []any { return []any{telemetry.KeyUser, r.By} }
