// Package events defines the history of a cluster. It provides the event types, a bounded buffer of
// the latest events, and failover reports. Each report is derived from the events about one change
// of master.
//
// The package has no clock, file or goroutine. Package eventlog replicates events through the log
// and stores them on disk.
//
// Invariants: each event has one permanent ID, so an event that is proposed twice is recorded once;
// the size of an event is bounded; readers ignore unknown fields and kinds.
package events

import (
	"encoding/json"
	"fmt"
	"strconv"
	"time"

	"github.com/phxsql/phxsql/internal/platform/display"
	"github.com/phxsql/phxsql/internal/platform/rowdata"
	"github.com/phxsql/phxsql/paxos"
)

// Kind is the type of an event.
type Kind string

// The kinds of events. Programs depend on these strings, so they never change.
const (
	// MasterStarted: a node became the master of an epoch and began to serve clients.
	MasterStarted Kind = "began"
	// FirstCommit: the first client transaction of an epoch was chosen.
	FirstCommit Kind = "first_commit"
	// MasterEnded: a master reports that it stopped serving clients. If its mysqld hung, Event.Took
	// is the duration of the hang.
	MasterEnded Kind = "ended"
	// MasterResumed: a master resumed serving clients in the same epoch. Event.Took is how long it
	// accepted no writes.
	MasterResumed Kind = "resumed"
	// MasterRestarted: a node's process exited while the node was the master, and has now
	// restarted.
	MasterRestarted Kind = "returned"
	// Discarded: a node rolled back transactions that were never chosen.
	Discarded Kind = "discarded"
	// Crashed: the server of a node other than the master exited unexpectedly.
	Crashed Kind = "crashed"
	// HungServerKilled: a node killed its server, which neither responded nor worked, to restart
	// it.
	HungServerKilled Kind = "hung_server_killed"
	// NodeCrashed: the process of a node other than the master ended without a shutdown, and has now restarted.
	NodeCrashed Kind = "node_crashed"
	// FailureExamined: a node reports the Event.Evidence for its preceding Crashed or MasterEnded event, or for
	// the loss of the member Event.Peer.
	FailureExamined Kind = "failure_examined"
	// StatementRefused: an automatic rule refuses a statement that has crashed two servers.
	StatementRefused Kind = "statement_refused"
	// SwitchoverRequested: an operator requested a switchover. SwitchoverFailed: the switchover
	// failed, and the event says why.
	SwitchoverRequested Kind = "switchover_asked"
	SwitchoverFailed    Kind = "switchover_failed"
	// UnfitForMaster: a persistent problem prevents a node from being the master.
	UnfitForMaster Kind = "unfit"
	// Rebuilt: a node's data was rebuilt.
	Rebuilt Kind = "rebuilt"
	// Audited: a consistency check ran. Diverged: a member's rows differ.
	Audited  Kind = "audited"
	Diverged Kind = "diverged"
	// AuditInterrupted: a consistency check stopped before it had compared all tables, and can be
	// resumed from a checkpoint. Event.Reason says why it stopped.
	AuditInterrupted Kind = "audit_interrupted"
	// Repaired: rows on the member Event.Peer differed from the master's, and were replaced with
	// the master's rows.
	Repaired Kind = "repaired"
	// Ineligible: a node's data differs from the master's, so the node serves no reads and is not
	// promoted. Eligible: the node's data has been repaired and compared again.
	Ineligible Kind = "ineligible"
	Eligible   Kind = "eligible"
	// Promoted: an operator has made an ineligible node the master.
	Promoted Kind = "promoted"
	// Outvoted: the followers' rows agree with each other but differ from the master's, so nothing
	// was repaired. MasterAccepted: an operator has accepted the master's rows as correct.
	Outvoted       Kind = "outvoted"
	MasterAccepted Kind = "master_accepted"
	// ReaderLost: log entries were purged before a registered binary log reader had read them.
	ReaderLost Kind = "reader_lost"
	// StatementSkipped: a statement from the source server of an import was not applied.
	StatementSkipped Kind = "left_out"
	// StatementEnded: a node ended a statement that was exhausting its disk space or memory. Reason has the
	// user, and the statement without its values.
	StatementEnded Kind = "statement_ended"
	// TrialRestoreRan: a test restore of the latest backup ran. Reason describes the defect, if any.
	TrialRestoreRan Kind = "backup_tried"
	// BackupTimeline: a new series of backups (a timeline) began, because the member's replicated
	// log does not continue the log that the backup target already holds.
	BackupTimeline Kind = "backup_timeline"
	// SessionsMoved: a node's client sessions migrated to the new master of Event.Epoch, or were
	// closed.
	SessionsMoved Kind = "sessions_moved"
	// VirtualIPAcquired: a node took the virtual IP. Event.Peer is the previous holder, if known.
	VirtualIPAcquired Kind = "virtual_ip_acquired"
)

// Cause is the machine-readable reason for a change of master.
type Cause string

// The causes of a change of master.
const (
	CauseSwitchover     Cause = "switchover"      // an operator requested a switchover or an import
	CauseStop           Cause = "stopped"         // the node was shut down
	CauseServerDied     Cause = "server_died"     // mysqld exited unexpectedly
	CauseTailEnded      Cause = "tail_ended"      // mysqld's binary log could no longer be read
	CauseLease          Cause = "lease_expired"   // the quorum did not respond in time
	CauseDeposed        Cause = "deposed"         // another member became the leader
	CauseHealth         Cause = "unhealthy"       // a health check failed: disk, stalled server
	CauseDiverged       Cause = "diverged"        // the master's data differs from the log
	CauseRemoved        Cause = "removed"         // the master is no longer a voter
	CauseHandedOver     Cause = "handed_over"     // the master transferred leadership for another reason
	CauseAgentDied      Cause = "agent_died"      // the agent's process exited unexpectedly
	CauseMachineDown    Cause = "machine_down"    // the machine rebooted
	CauseSilent         Cause = "silent"          // as seen by other members: the master stayed connected, but sent nothing
	CauseNotRunning     Cause = "not_running"     // as seen by other members: the master refused connections
	CauseUnreachable    Cause = "unreachable"     // as seen by other members: the master was unreachable
	CauseFirst          Cause = "first"           // there was no master before
	CauseUnknown        Cause = "not_known"       // the new master saw no previous leader fail: its agent has just started, or it was re-elected
	CauseNamedSuccessor Cause = "gave_leadership" // as seen by other members: the old master named its successor
)

// CauseJoined marks a Rebuilt event in which a new member received its initial data.
const CauseJoined Cause = "joined"

// Phase is one step of a failover or switchover.
type Phase struct {
	Name string        `json:"name"`
	Took time.Duration `json:"took_ns"`
}

// Discard describes the transactions that a node rolled back.
type Discard struct {
	Count uint64 `json:"count"`
	// GTIDs is the set of rolled-back transactions, truncated if it is very long. Chosen is the
	// number of transactions in the node's binary log that were kept, because they are committed in
	// the replicated log.
	GTIDs  string `json:"gtids"`
	Chosen uint64 `json:"chosen"`
	// Through is the log position up to which the node searched the replicated log, to find out
	// which transactions of its binary log are committed.
	Through paxos.Instance `json:"through"`
	// InEngine and BeforeAck are safety checks, and must be 0. A nonzero value means that a
	// rolled-back transaction may have been acknowledged to its client.
	//
	// InEngine counts the rolled-back transactions that are still present in mysqld's data. It is
	// valid only if EngineKnown is set. BeforeAck counts the rolled-back transactions that precede
	// the last acknowledged binary log position. It is valid only if AckKnown is set.
	InEngine    uint64 `json:"in_engine"`
	EngineKnown bool   `json:"engine_known"`
	AckKnown    bool   `json:"ack_known"`
	BeforeAck   uint64 `json:"before_ack"`
	// Evidence is the directory in which the node has saved the rolled-back transactions. Truncated
	// is true if the saved file is incomplete.
	Evidence  string `json:"evidence,omitempty"`
	Truncated bool   `json:"cut,omitempty"`
}

// Clean reports whether none of the rolled-back transactions had been acknowledged.
func (d *Discard) Clean() bool { return d.InEngine == 0 && d.BeforeAck == 0 }

// Audit is the result of a consistency check.
type Audit struct {
	Round  uint64         `json:"round"`
	At     paxos.Instance `json:"at,omitempty"`
	Tables int            `json:"tables"`
	Rows   uint64         `json:"rows"`
	// AllRows is true if the check has compared the rows of all tables that it read, and has done
	// so on all members. Even then, the check may have skipped indexes, object definitions, and
	// tables that gh-ost created. Earlier releases do not set AllRows.
	AllRows bool `json:"all_rows,omitempty"`
	// Table and Range locate the first difference.
	Table  string         `json:"table,omitempty"`
	Range  rowdata.Value  `json:"range,omitempty"`
	Differ []string       `json:"differ,omitempty"`
	Nodes  []paxos.NodeID `json:"nodes,omitempty"` // the nodes that took part in the check, or the nodes whose rows differ
	// PreviousRowsFile is the file on the repaired node that holds the rows as they were before the
	// repair.
	PreviousRowsFile string `json:"kept,omitempty"`
}

// Event is one entry in the cluster's history. Its time, At, comes from the clock of the node that
// reported it.
type Event struct {
	ID     string       `json:"id"`
	At     time.Time    `json:"at"`
	Node   paxos.NodeID `json:"node"`
	Kind   Kind         `json:"kind"`
	Epoch  uint64       `json:"epoch,omitempty"`
	Cause  Cause        `json:"cause,omitempty"`
	Reason string       `json:"reason,omitempty"` // human-readable
	// Peer is the other node involved. In a MasterStarted event, it is the previous master. In a
	// MasterEnded event, it is the successor, if the master named one.
	Peer    paxos.NodeID  `json:"peer,omitempty"`
	Took    time.Duration `json:"took_ns,omitempty"`
	Phases  []Phase       `json:"phases,omitempty"`
	GTID    string        `json:"gtid,omitempty"`
	Discard *Discard      `json:"discard,omitempty"`
	Audit   *Audit        `json:"audit,omitempty"`
	// Problem is the name of the problem behind the cause "unhealthy", in a MasterEnded event.
	Problem  string    `json:"problem,omitempty"`
	Evidence *Evidence `json:"evidence,omitempty"`
	// Sessions holds the numbers of migrated and closed client sessions, in a SessionsMoved event.
	Sessions *SessionOutcomes `json:"sessions,omitempty"`
	// LastEpoch is used in MasterStarted events. It is the last epoch in which a master accepted
	// writes, as far as the new master has observed. If LastEpoch is set, Took covers the whole
	// outage since those writes stopped. Otherwise Took covers only the new master's election and
	// promotion.
	LastEpoch uint64 `json:"last_epoch,omitempty"`
	// Applied is used in Rebuilt events whose cause is CauseDiverged. It is a log position: the
	// node's mysqld had applied at least all entries through that position when its replication
	// stopped. The value is 0 if it is unknown.
	Applied paxos.Instance `json:"applied,omitempty"`
	// LastAlive is used in MasterRestarted events. It is the last time at which the node's previous
	// process was known to be running.
	LastAlive time.Time `json:"alive,omitzero"`

	// Instance is the event's position in the replicated log. It is 0 while the event is stored
	// only on the reporting node's disk. It is not part of the encoded event.
	Instance paxos.Instance `json:"instance,omitempty"`
}

// The limits of an event. Longer values are truncated.
const (
	MaxEventSize = 16 << 10
	maxReason    = 1 << 10
	maxGTIDs     = 8 << 10
	maxPhases    = 24
	maxList      = 32
)

// ID returns the ID of the n-th event that a node's current process has reported. The parameter
// boot distinguishes that process from the node's earlier processes.
func ID(node paxos.NodeID, boot string, n uint64) string {
	return strconv.FormatUint(uint64(node), 10) + "-" + display.Clip(boot, 32) + "-" + strconv.FormatUint(n, 10)
}

// Encode returns the event as it is stored in the log, truncated to its limits.
func (e Event) Encode() []byte {
	e.Instance = 0
	e.Reason = display.Clip(e.Reason, maxReason)
	e.Phases = e.Phases[:min(len(e.Phases), maxPhases)]
	if e.Discard != nil {
		d := *e.Discard
		d.GTIDs, d.Evidence = display.Clip(d.GTIDs, maxGTIDs), display.Clip(d.Evidence, maxReason)
		e.Discard = &d
	}
	if e.Audit != nil {
		a := *e.Audit
		a.Differ, a.Nodes = a.Differ[:min(len(a.Differ), maxList)], a.Nodes[:min(len(a.Nodes), maxList)]
		a.Table = display.Clip(a.Table, maxReason)
		a.Range = display.Clip(a.Range, maxReason)
		a.PreviousRowsFile = display.Clip(a.PreviousRowsFile, maxReason)
		e.Audit = &a
	}
	b, err := json.Marshal(e)
	if err != nil {
		panic(fmt.Sprintf("events: encode: %v", err)) // encoding our own type cannot fail
	}
	return b
}

// Decode parses the output of Encode. The parameter at is the event's log position.
func Decode(text []byte, at paxos.Instance) (Event, error) {
	var e Event
	if len(text) > MaxEventSize {
		return e, fmt.Errorf("decode event: %d bytes, the limit is %d", len(text), MaxEventSize)
	}
	if err := json.Unmarshal(text, &e); err != nil {
		return e, fmt.Errorf("decode event: %w", err)
	}
	if e.ID == "" || e.Node == 0 || e.Kind == "" {
		return e, fmt.Errorf("decode event: it has no id, node or kind")
	}
	e.Instance = at
	return e, nil
}
