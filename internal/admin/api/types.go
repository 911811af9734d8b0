package api

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/platform/release"
	"github.com/phxsql/phxsql/internal/platform/rowdata"
	"github.com/phxsql/phxsql/paxos"
)

// Seconds is a duration that is encoded as a decimal number of seconds.
type Seconds time.Duration

// MarshalJSON writes the seconds with millisecond precision.
func (s Seconds) MarshalJSON() ([]byte, error) {
	return strconv.AppendFloat(nil, time.Duration(s).Seconds(), 'f', 3, 64), nil
}

// UnmarshalJSON reads a number of seconds.
func (s *Seconds) UnmarshalJSON(b []byte) error {
	f, err := strconv.ParseFloat(string(b), 64)
	if err != nil || f != f || f > 1e9 || f < -1e9 {
		return fmt.Errorf("read seconds: %q is not a number of seconds", b)
	}
	*s = Seconds(f * float64(time.Second))
	return nil
}

// Problem describes a fault: a stable name for programs, a reason for people, and what to do next.
type Problem struct {
	Name   string `json:"name"`
	Reason string `json:"reason"`
	Hint   string `json:"hint,omitempty"`
}

// HasSource reports whether the cluster replicates from an external server.
func (s Status) HasSource() bool {
	return slices.ContainsFunc(s.Members, func(m MemberStatus) bool { return m.Follow != nil })
}

// Report adds each entry to the member's problems or notices, according to its declared severity.
func (m *MemberStatus) Report(found ...Problem) {
	for _, p := range found {
		if problem.IsNotice(p.Name) {
			m.Notices = append(m.Notices, p)
		} else {
			m.Problems = append(m.Problems, p)
		}
	}
}

// State is what a member is doing, in one word.
type State string

// The states of a member.
const (
	StateBlank     State = "blank"     // belongs to no cluster yet; waits for init
	StateJoining   State = "joining"   // is joining a cluster
	StateRemoved   State = "removed"   // is no longer a member
	StateWitness   State = "witness"   // votes and keeps the log; has no server
	StateStarting  State = "starting"  // the agent or its mysqld is starting
	StateVerifying State = "proving"   // replicates, but serves no reads until its new or repaired data is verified
	StateFollower  State = "follower"  // replicates from the log
	StatePromoting State = "promoting" // is the leader, and applies its backlog before it serves
	StateMaster    State = "master"    // accepts writes
	StateDemoting  State = "demoting"  // is stepping down as master: accepts no clients, but is not a follower yet
	StateFaulty    State = "faulty"    // cannot serve; MemberStatus.Problems says why
	StateUnknown   State = "unknown"   // the member is not reachable
)

// Steady reports whether s is master, follower, witness or blank (not in a cluster yet). It is
// false for all other states, such as those of a member that is starting or changing its role.
func (s State) Steady() bool {
	return s == StateMaster || s == StateFollower || s == StateWitness || s == StateBlank
}

// Status is one node's view of the whole cluster.
type Status struct {
	// Cluster is the identity of the cluster; empty on a blank node.
	Cluster string `json:"cluster"`
	// ClusterVersion is the number of the latest release that all members have run.
	ClusterVersion release.Number `json:"cluster_version,omitempty"`
	// Self is the responding node.
	Self paxos.NodeID `json:"self"`
	// Time is the time of the response, by the clocks of the majority, or else by the responding
	// node's.
	Time time.Time `json:"time"`
	// Members lists all members, sorted by ID. The status of each remote member comes from its
	// latest announcement. A node that belongs to no cluster yet lists only itself.
	Members []MemberStatus `json:"members"`
	// Partition is present while the node is partitioned. The node's information about other
	// members is then stale.
	Partition *Partition `json:"cut_off,omitempty"`
	// Failover is present while the cluster has a master. Outage is present while the cluster has
	// no master.
	Failover *Failover `json:"failover,omitempty"`
	Outage   *Outage   `json:"outage,omitempty"`
	// VirtualIP is present if the responding node's configuration has a virtual IP.
	VirtualIP *VirtualIP `json:"virtual_ip,omitempty"`
	// ReadShares has an entry for each member that runs mysqld, sorted by ID. It is present if the
	// splitting port of a reachable member has received a read in the last minute.
	ReadShares []ReadShare `json:"read_shares,omitempty"`
	// MasterReads says why the master has served its share, with the most frequent reason first.
	MasterReads []MasterReadReason `json:"master_reads,omitempty"`
	// ReadOnly is set while the cluster is in read-only mode.
	ReadOnly bool `json:"read_only,omitempty"`
	// Superseded is set in read-only mode if another server has taken over from this cluster.
	Superseded bool `json:"superseded,omitempty"`
	// KeylessTables lists the large tables without a usable key on the responding node's mysqld.
	KeylessTables *KeylessTables `json:"keyless_tables,omitempty"`
	// Operations lists the running planned operations, without their logs.
	Operations []PlannedOperation `json:"operations,omitempty"`
	// Problems lists the cluster-wide problems, such as "no master". Problems of a single member
	// are in its MemberStatus.
	Problems []Problem `json:"problems"`
}

// MemberStatus is the state of one member.
type MemberStatus struct {
	ID   paxos.NodeID `json:"id"`
	Name string       `json:"name"`
	// Role is voter, witness or learner.
	Role string `json:"role"`
	// Zone is the member's node.zone, as it was last announced.
	Zone string `json:"zone,omitempty"`
	// Version is the member's PhxSQL release.
	Version string `json:"version,omitempty"`
	// Boot is generated randomly at each start of the member's agent, so a change indicates a
	// restart.
	Boot string `json:"boot,omitempty"`
	// Alive is true if the member has sent a message recently. The responding node is always alive.
	Alive bool `json:"alive"`
	// Heard is the time since the last message from the member. It is 0 for the responding node,
	// and negative if no message has ever arrived.
	Heard Seconds `json:"heard_seconds"`
	State State   `json:"state"`
	// Service is serving, handing_over, withdrawn, draining or drained.
	Service Service `json:"service,omitempty"`
	// Maintenance is present while an operator has taken the member out of service.
	Maintenance *Maintenance `json:"maintenance,omitempty"`
	// Balancers is present if load balancers check the member.
	Balancers Balancers `json:"balancers,omitzero"`
	// Master is true if the member is the master and currently accepts writes.
	Master bool `json:"master"`
	// Epoch is the latest epoch that the member knows. It increases by one with every new master.
	Epoch uint64 `json:"epoch"`
	Lease Lease  `json:"lease"`
	Log   Log    `json:"log"`
	// LagTransactions is the number of transactions that are committed in the replicated log, but
	// not yet applied by the member's mysqld.
	LagTransactions uint64 `json:"lag_transactions"`
	// LagSeconds is the age of the oldest transaction that is not yet applied; 0 if all are
	// applied.
	LagSeconds Seconds `json:"lag_seconds"`
	Engine     Engine  `json:"engine"`
	// Backlog is present while the member lags noticeably.
	Backlog *Backlog `json:"backlog,omitempty"`
	// ConcurrentAlter is an ALTER TABLE that the member runs at the same time as the master.
	ConcurrentAlter *Operation `json:"concurrent_alter,omitempty"`
	// Commit is the time that the master's commits waited for a quorum during the last second, as
	// the 95th percentile. It is 0 on other members, and if there were no commits.
	Commit Seconds `json:"commit_seconds,omitempty"`
	// Load is the member's current load.
	Load *Load `json:"load,omitempty"`
	// StatementErrors counts the failed statements of this member's clients in the last minute, most frequent first.
	StatementErrors []ErrorCount `json:"statement_errors,omitempty"`
	// Split is present once the member's splitting port has had a read.
	Split *SplitReads `json:"split,omitempty"`
	// Flow describes flow control. It is present only on the master, once the master has throttled
	// commits.
	Flow *Flow `json:"flow,omitempty"`
	// DiskFree is the free space on the member's data disk; 0 if unknown.
	DiskFree int64 `json:"disk_free_bytes,omitempty"`
	// Rebuild is present while the member's data is being rebuilt, for example by cloning.
	Rebuild *RebuildProgress `json:"copy,omitempty"`
	// Backup is present on the member that writes backups.
	Backup *Backup `json:"backup,omitempty"`
	// Unchecked names problems that the member does not report, but cannot rule out yet. The member
	// that writes backups speaks for the whole cluster's backups.
	Unchecked []string `json:"unchecked,omitempty"`
	// Follow is present while the cluster replicates from an external server.
	Follow *FollowStatus `json:"follow,omitempty"`
	// Ineligible is why the member is not promoted automatically: its data differs or is unverified.
	Ineligible rowdata.Message `json:"ineligible,omitempty"`
	// Repaired is present if the member has repaired rows that differed from the master's.
	Repaired *Repaired `json:"repaired,omitempty"`
	// Audit is present on the master while it runs a consistency check.
	Audit *AuditProgress `json:"audit,omitempty"`
	// These are the member's advertised addresses, which clients and other members should use.
	RWAddr    string    `json:"rw_addr"`
	ROAddr    string    `json:"ro_addr"`
	PeerAddr  string    `json:"peer_addr"`
	AdminAddr string    `json:"admin_addr"`
	Problems  []Problem `json:"problems"`
	// Notices lists features that the member's configuration restricts. Unlike Problems, they do
	// not make the member unhealthy.
	Notices []Problem `json:"notices,omitempty"`
	// ClockOffset is how far the member's clock is ahead of the clocks of the majority. It is absent
	// if no majority agrees on the time.
	ClockOffset *Seconds `json:"clock_offset_seconds,omitempty"`
	// CertificateExpires is when the member's current certificate expires. The member renews the
	// certificate well before then. The field is zero if the member runs a PhxSQL release whose
	// certificates do not expire.
	CertificateExpires time.Time `json:"certificate_expires,omitzero"`
	// Encryption is absent if the member has no key directory.
	Encryption *Encryption `json:"encryption,omitempty"`
	// Certificates lists the certificates that the member uses.
	Certificates []Certificate `json:"certificates,omitempty"`
	// Clients describes whether new clients can connect through the member.
	Clients *ClientPath `json:"clients,omitempty"`
	// SettingsAt is the log position of the latest settings change that the member has applied; 0
	// if there is none. A release without cluster settings omits it.
	SettingsAt *paxos.Instance `json:"settings_at,omitempty"`
	// AccountsAt is the log position of the latest rotation of internal passwords that the member
	// has applied; 0 if there was none.
	AccountsAt paxos.Instance `json:"accounts_at,omitempty"`
	// Secrets are the fingerprints of the member's cluster secrets. There are two during a
	// rotation. The member authenticates itself with the first secret, and accepts either secret
	// from other members.
	Secrets []string `json:"secrets,omitempty"`
}

// EngineStalled reports whether the member's mysqld is running but does not respond. If so, the
// status of that mysqld is stale.
func (m *MemberStatus) EngineStalled() bool {
	return slices.ContainsFunc(m.Problems, func(p Problem) bool { return p.Name == problem.EngineStalled })
}

// Lease is a member's view of the lease.
type Lease struct {
	// Holder is the leader according to the member; 0 if there is none.
	Holder paxos.NodeID `json:"holder"`
	// Remaining is the time until the lease expires unless it is renewed. It is 0 on every member
	// except the lease holder.
	Remaining Seconds `json:"remaining_seconds"`
}

// Log is a member's position in the replicated log.
type Log struct {
	First   paxos.Instance `json:"first"`   // position of the oldest retained entry
	Chosen  paxos.Instance `json:"chosen"`  // position of the newest entry that is known to be chosen, and that this member can read
	Applied paxos.Instance `json:"applied"` // position through which mysqld has applied all entries
	Bytes   int64          `json:"bytes"`   // size on disk; 0 if not known
	// Limit is the effective log.limit in bytes. Since is the commit time of the oldest retained
	// transaction. Both are absent while they are unknown.
	Limit int64     `json:"limit,omitempty"`
	Since time.Time `json:"since,omitzero"`
	// Durable is the position in the replicated log through which the member's mysqld has made all
	// transactions durable. The member itself no longer needs the entries up to that position.
	Durable paxos.Instance `json:"held"`
	// RetainedFor lists the other members for which this member retains the log.
	RetainedFor []paxos.NodeID `json:"held_by,omitempty"`
	// RetainedForReaders lists the binary log readers for which this member retains the log; see
	// KeptReader.
	RetainedForReaders []string `json:"held_by_readers,omitempty"`
}

// Engine is the state of a member's mysqld.
type Engine struct {
	// State is a word such as running, starting, stopped, backing-off, none.
	State        string `json:"state"`
	Version      string `json:"version"`
	GTIDExecuted string `json:"gtid_executed"`
	// Vendor is "MySQL" or "Percona Server". Witnesses omit it.
	Vendor string `json:"vendor,omitempty"`
	// Reason explains why mysqld is not running. It is empty while mysqld runs.
	Reason rowdata.Message `json:"reason,omitempty"`
	PID    int             `json:"pid,omitempty"`
}

// Flow describes how a master throttles commits so that another member can keep up. That member is
// either the follower with the least lag, or a member that is catching up after a rebuild of its
// data. See the setting flow.max_lag.
type Flow struct {
	// Lag is the lowest replication lag among the followers that could become the master.
	Lag Seconds `json:"lag_seconds"`
	// Rate is the master's write limit in bytes per second; 0 is no limit.
	Rate int64 `json:"rate"`
	// For is set if the master throttles commits for a member that is catching up after a rebuild
	// of its data. It is that member's ID. For is 0 in the ordinary case, in which the master waits
	// for the follower with the least lag.
	For paxos.NodeID `json:"for,omitempty"`
	// Waited is the total time for which throttling has delayed commits since the node started.
	Waited Seconds `json:"waited_seconds"`
}

// RebuildProgress is the progress of a member that obtains new data, usually by cloning another member.
type RebuildProgress struct {
	// Phase is one of "executing" (replaying the log instead of cloning), "copying" (cloning),
	// "applying" (catching up after the clone) and "proving" (comparing the rows with the
	// master's).
	Phase string       `json:"phase"`
	Donor paxos.NodeID `json:"donor"`
	Bytes int64        `json:"bytes"` // bytes cloned or replayed so far
	Total int64        `json:"total"` // size of the donor's data, or of the log to replay
	Rate  int64        `json:"rate"`  // bytes per second
	// Remaining is the estimated time until the phase ends, at its current rate.
	Remaining Seconds `json:"remaining_seconds"`
	// Reason explains why the member chose to replay the log or to clone. It is empty if only one
	// method was possible.
	Reason string `json:"why,omitempty"`
	// Rows is the number of rows compared so far, and RowsTotal is the estimated total.
	Rows      uint64 `json:"rows,omitempty"`
	RowsTotal int64  `json:"rows_total,omitempty"`
	// Tables is the number of finished tables, out of TablesTotal.
	Tables      int `json:"tables,omitempty"`
	TablesTotal int `json:"tables_total,omitempty"`
}

// Verification returns the progress of the last phase of a rebuild ("proving"), which compares the
// member's rows with the master's.
func (c RebuildProgress) Verification() AuditProgress {
	return AuditProgress{Rows: c.Rows, RowsTotal: uint64(max(c.RowsTotal, 0)), Tables: c.Tables, TablesTotal: c.TablesTotal, Remaining: c.Remaining}
}

// InitRequest creates a cluster from nodes that belong to no cluster yet.
type InitRequest struct {
	// Members are all members of the new cluster, including the node that receives the request.
	Members []InitMember `json:"members"`
	// User is the name of the first client account. If it is empty, none is created.
	User string `json:"user,omitempty"`
	// Password is the password of the first account. If it is empty, a password is generated and
	// returned in InitResult.
	Password string `json:"password,omitempty"`
}

// InitMember names a member of a new cluster.
type InitMember struct {
	ID paxos.NodeID `json:"id"`
	// Peer is the address, host:port, where the member's peers reach it.
	Peer string `json:"peer"`
	// Name is the display name. The default is the name in the member's configuration.
	Name string `json:"name,omitempty"`
}

// InitResult describes the new cluster.
type InitResult struct {
	Cluster string       `json:"cluster"`
	Members []InitMember `json:"members"`
	User    string       `json:"user,omitempty"`
	// Password is present only if it was generated. It is not stored.
	Password string `json:"password,omitempty"`
}

// LogRange is an inclusive range of entries of the replicated log.
type LogRange struct {
	// From and To are the first and last positions. If From is 0, the range starts at the oldest
	// retained entry. If To is 0, it ends at the latest entry that is chosen when the request
	// arrives.
	From, To paxos.Instance
}

func (r *LogRange) params() []param {
	return []param{{"from", (*uint64)(&r.From)}, {"to", (*uint64)(&r.To)}}
}

func (r *LogRange) check() error {
	if r.To != 0 && r.From > r.To {
		return BadRequest("bad_range", fmt.Sprintf("from %d is after to %d", r.From, r.To), "")
	}
	return nil
}

// LogEntry is a readable form of one entry of the replicated log.
type LogEntry struct {
	Instance paxos.Instance `json:"instance"`
	// Ballot is the ballot under which this node accepted the entry, as round.node.
	Ballot string `json:"ballot"`
	// Kind is noop, membership, epoch, transactions, chunk, settings, event, audit, alter, or
	// unreadable.
	Kind string `json:"kind"`
	// Bytes is the length of the entry's data.
	Bytes int `json:"bytes"`
	// Epoch and Node identify the master that wrote the entry.
	Epoch uint64       `json:"epoch,omitempty"`
	Node  paxos.NodeID `json:"node,omitempty"`
	// ServerUUID identifies the master, in an entry that begins an epoch.
	ServerUUID string `json:"server_uuid,omitempty"`
	// Void is true if the entry has no effect, because it was written by a deposed master. The
	// field is omitted if that cannot be determined, for example if the requested log range does
	// not include the entry that began the current epoch.
	Void         *bool    `json:"void,omitempty"`
	Transactions []LogTxn `json:"transactions,omitempty"`
	// Last is true if this entry is the last chunk of its transaction.
	Last bool `json:"last,omitempty"`
	// Detail is additional information, such as the member list of a membership entry.
	Detail string `json:"detail,omitempty"`
}

// LogTxn is one transaction of an entry.
type LogTxn struct {
	GTID  string `json:"gtid"`
	Bytes int    `json:"bytes"`
	// Committed is the commit time by the master's clock; zero if unknown.
	Committed time.Time `json:"committed,omitzero"`
}
