// Package events defines the history of a cluster: its events, a bounded collection of the latest
// ones, and the report on each change of master that is derived from them.
//
// It has no clock, file or goroutine. Package eventlog replicates events through the log and stores
// them on disk.
//
// Invariants: an event has one permanent ID, so an event that is proposed twice is recorded once;
// its size is bounded; readers ignore unknown fields and kinds.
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

// The kinds of events. Programs compare them; they never change.
const (
	// MasterStarted: a node became the master of an epoch and began to serve clients.
	MasterStarted Kind = "began"
	// FirstCommit: the first transaction of a client in an epoch was chosen.
	FirstCommit Kind = "first_commit"
	// MasterEnded: a master reports that it closed its gate. Took is how long its server had hung.
	MasterEnded Kind = "ended"
	// MasterResumed: a master reopened its gate in the same epoch, after Took without writes.
	MasterResumed Kind = "resumed"
	// MasterRestarted: a node that was the master when its process exited has restarted.
	MasterRestarted Kind = "returned"
	// Discarded: a node rolled back transactions that were never chosen.
	Discarded Kind = "discarded"
	// Crashed: the server of a node other than the master exited unexpectedly.
	Crashed Kind = "crashed"
	// SwitchoverRequested and SwitchoverFailed: an operator requested a switchover, and why it failed.
	SwitchoverRequested Kind = "switchover_asked"
	SwitchoverFailed    Kind = "switchover_failed"
	// UnfitForMaster: a persistent problem prevents a node from being the master.
	UnfitForMaster Kind = "unfit"
	// Rebuilt: a node's data was rebuilt.
	Rebuilt Kind = "rebuilt"
	// Audited: a consistency check ran. Diverged: a member's rows differ.
	Audited  Kind = "audited"
	Diverged Kind = "diverged"
	// AuditInterrupted: a consistency check stopped for Reason, at a position from which it can resume.
	AuditInterrupted Kind = "audit_interrupted"
	// Repaired: Peer's rows differed from the master's, and were replaced with them.
	Repaired Kind = "repaired"
	// Ineligible: a node's data differs, so it serves no reads and is not promoted. Eligible: it has been
	// repaired and compared again.
	Ineligible Kind = "ineligible"
	Eligible   Kind = "eligible"
	// Promoted: an operator has made an ineligible node the master.
	Promoted Kind = "promoted"
	// Outvoted: followers agree against the master, and nothing was repaired. MasterAccepted: an
	// operator has decided for the master's rows.
	Outvoted       Kind = "outvoted"
	MasterAccepted Kind = "master_accepted"
	// ReaderLost: the log was purged beyond the position of a reader for which it was retained.
	ReaderLost Kind = "reader_lost"
	// StatementSkipped: a statement from the source server of an import was not applied.
	StatementSkipped Kind = "left_out"
	// TrialRestoreRan: a trial restore of the latest backup ran. Reason describes the defect, if any.
	TrialRestoreRan Kind = "backup_tried"
	// BackupTimeline: the log did not continue the archive, so backups began a new timeline.
	BackupTimeline Kind = "backup_timeline"
	// SessionsMoved: sessions of a node's clients migrated to the master of Epoch, or were closed.
	SessionsMoved Kind = "sessions_moved"
)

// Cause is the machine-readable reason for a change of master.
type Cause string

// The causes of a change of master.
const (
	CauseSwitchover     Cause = "switchover"      // an operator requested it
	CauseStop           Cause = "stopped"         // the node was shut down
	CauseServerDied     Cause = "server_died"     // mysqld exited unexpectedly
	CauseTailEnded      Cause = "tail_ended"      // mysqld's binary log could no longer be read
	CauseLease          Cause = "lease_expired"   // the quorum did not respond in time
	CauseDeposed        Cause = "deposed"         // another member became the leader
	CauseHealth         Cause = "unhealthy"       // a health check failed: disk, stalled server
	CauseDiverged       Cause = "diverged"        // its data differs from the log
	CauseRemoved        Cause = "removed"         // it is no longer a voter
	CauseHandedOver     Cause = "handed_over"     // it transferred leadership for another reason
	CauseAgentDied      Cause = "agent_died"      // the agent's process exited unexpectedly
	CauseMachineDown    Cause = "machine_down"    // the machine rebooted
	CauseSilent         Cause = "silent"          // observed by others: connected, but sending nothing
	CauseNotRunning     Cause = "not_running"     // observed by others: connection refused
	CauseUnreachable    Cause = "unreachable"     // observed by others: unreachable
	CauseFirst          Cause = "first"           // there was no master before
	CauseUnknown        Cause = "not_known"       // there was no leader since the new master's agent started
	CauseNamedSuccessor Cause = "gave_leadership" // observed by others: it named its successor
)

// CauseJoined marks a Rebuilt event as the first data of a new member.
const CauseJoined Cause = "joined"

// Phase is one step of a failover or switchover.
type Phase struct {
	Name string        `json:"name"`
	Took time.Duration `json:"took_ns"`
}

// Discard describes the transactions that a node rolled back.
type Discard struct {
	Count uint64 `json:"count"`
	// GTIDs is their set, truncated if it is very long. Chosen is the number of other transactions
	// in the same binary log that are committed in the log.
	GTIDs  string `json:"gtids"`
	Chosen uint64 `json:"chosen"`
	// Through is the instance through which the log was known when it was compared.
	Through paxos.Instance `json:"through"`
	// InEngine counts those of the set that the server contains, if EngineKnown. If AckKnown, the
	// last acknowledged binary log position was known, and BeforeAck counts those of the set that
	// precede it. Both are 0 if no acknowledged transaction was rolled back.
	InEngine    uint64 `json:"in_engine"`
	EngineKnown bool   `json:"engine_known"`
	AckKnown    bool   `json:"ack_known"`
	BeforeAck   uint64 `json:"before_ack"`
	// Evidence is the directory on the node that holds them. Truncated reports that the file there is
	// truncated.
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
	// Table and Range locate the first difference.
	Table  string         `json:"table,omitempty"`
	Range  rowdata.Value  `json:"range,omitempty"`
	Differ []string       `json:"differ,omitempty"`
	Nodes  []paxos.NodeID `json:"nodes,omitempty"` // the nodes that responded, or those that differ
	// PreviousRowsFile is the file on the repaired node that holds its previous rows.
	PreviousRowsFile string `json:"kept,omitempty"`
}

// Event is one entry in the cluster's history. At is by the clock of Node.
type Event struct {
	ID     string       `json:"id"`
	At     time.Time    `json:"at"`
	Node   paxos.NodeID `json:"node"`
	Kind   Kind         `json:"kind"`
	Epoch  uint64       `json:"epoch,omitempty"`
	Cause  Cause        `json:"cause,omitempty"`
	Reason string       `json:"reason,omitempty"` // human-readable
	// Peer is the other node involved: the previous master in MasterStarted, and the successor, if one was
	// named, in MasterEnded.
	Peer    paxos.NodeID  `json:"peer,omitempty"`
	Took    time.Duration `json:"took_ns,omitempty"`
	Phases  []Phase       `json:"phases,omitempty"`
	GTID    string        `json:"gtid,omitempty"`
	Discard *Discard      `json:"discard,omitempty"`
	Audit   *Audit        `json:"audit,omitempty"`
	// Sessions is set in SessionsMoved.
	Sessions *SessionOutcomes `json:"sessions,omitempty"`
	// LastEpoch is, in MasterStarted, the last epoch in which Peer was seen to accept writes. If it is set,
	// Took is the whole outage since then; otherwise it covers only this node's election and
	// promotion.
	LastEpoch uint64 `json:"last_epoch,omitempty"`
	// LastAlive is, in MasterRestarted, the last time at which the node's previous process was known to run.
	LastAlive time.Time `json:"alive,omitzero"`

	// Instance is the event's log position; 0 while it is only on its node's disk. It is not part
	// of the encoded event.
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

// ID identifies the n-th event of one process of a node.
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
		a.Table, a.Range, a.PreviousRowsFile = display.Clip(a.Table, maxReason), display.Clip(a.Range, maxReason), display.Clip(a.PreviousRowsFile, maxReason)
		e.Audit = &a
	}
	b, err := json.Marshal(e)
	if err != nil {
		panic(fmt.Sprintf("events: encode: %v", err)) // our own type: cannot fail
	}
	return b
}

// Decode reads the output of Encode, stored at the given instance.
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
