package journal

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/platform/notify"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/paxos"
)

// ErrSuperseded means that the log contains a newer epoch than the caller's, so the caller is no
// longer the master. Values that the caller proposed are ignored if they were chosen after the
// newer epoch began.
var ErrSuperseded = errors.New("the log contains a newer epoch")

// Counts holds a journal's counters since its creation.
type Counts struct {
	Epochs       uint64 // epochs that began
	Transactions uint64 // valid transactions
	Bytes        uint64 // total size in bytes of the valid transactions' events
	Values       uint64 // log values, including void values
	Void         uint64 // void values
	Notices      uint64 // values that hold no transaction
	Settings     uint64 // effective settings changes
	Repeated     uint64 // duplicates of earlier valid transactions; servers skip them
}

// Journal reads the chosen log entries in order, and derives state from them, such as the executed
// GTIDs and the settings. It is safe for concurrent use. It keeps checkpoints of its state at
// earlier log positions. The total size of the checkpoints is limited, so memory use does not grow
// with the log.
type Journal struct {
	Statements StatementFeed
	Snapshots  Snapshots

	log    Log
	logger *slog.Logger
	// replayed is the end of the log at the time of New. Earlier entries are history; see loggerFor.
	replayed paxos.Instance

	// advancing is the mutex that a goroutine holds while it reads the log. The other mutex, mu,
	// guards the shared state, and is never held while the log is read.
	advancing sync.Mutex
	value     entry.Value // reused decoding buffer; this field and the others in its group are guarded by advancing
	xa        queryevent.XAReader
	largeXA   bool                     // the unfinished chunked transaction may be an XA transaction
	large     []queryevent.EventChange // the changes to scheduled events in the unfinished chunked transaction
	ignored   *gtid.Set                // the voided transactions whose effects the state excludes; immutable

	mu         sync.Mutex
	next       paxos.Instance // the first unprocessed instance
	reread     paxos.Instance // the last instance that was chosen when the node started; see TrimPoint
	classifier classifier
	executed   *gtid.Set
	empty      *gtid.Set // the empty transactions that this journal has processed; Journal.orderedGTIDs excludes them
	before     *gtid.Set // the executed GTID set at the start of the newest epoch; immutable
	epochs     epochs    // first instances of the latest epochs; see commits.go
	members    []byte    // the newest membership, encoded; immutable
	bytes      uint64    // total size of the values processed
	counts     Counts
	index      index
	failed     error           // set if the log contains an entry that this program cannot read
	disabled   *DisabledEvents // immutable
	skipped    paxos.Instance  // see SkippedThrough
	listen     Listener        // may be nil
	await      func(gtid.GTID) // called for the next valid transaction; may be nil
	observe    func(Statement) // called for each valid statement; may be nil
	// lastStatement is the position of the last transaction that is, or may be, logged as a statement.
	lastStatement paxos.Instance
	record        Recorder         // called for each valid transaction; may be nil
	changed       notify.Broadcast // signaled whenever the journal advances
	eventsChanged notify.Broadcast // see EventsChanged

	openXA
	binlogFiles
	currentSettings
}

// Base is the journal's state just before a log position. If the log before that position has been
// trimmed, a journal starts from the Base instead of replaying the log. The position is never in
// the middle of a transaction that spans several entries. The zero Base is the start of the log.
type Base struct {
	Next     paxos.Instance  // the first instance to process
	Executed *gtid.Set       // all valid transactions before the instance Next
	Epoch    Epoch           // the newest epoch before the instance Next
	Members  []byte          // the newest membership before the instance Next, encoded; nil if there is none
	Settings *Settings       // the settings in effect; nil if there are none
	Disabled *DisabledEvents // the disabled scheduled events; nil if there are none
	Files    Files           // the cluster's binlog coordinates
}

// New returns a journal positioned at base.
func New(log Log, base Base, logger *slog.Logger) *Journal {
	j := &Journal{log: log, logger: logger, replayed: log.Chosen(), Snapshots: Snapshots{every: snapshotBytes}}
	j.begin(base)
	return j
}

// loggerFor returns the logger for messages about the entry at i. The entries that a journal reads again
// after a restart are not logged: with the current time, they would look like new failovers.
func (j *Journal) loggerFor(i paxos.Instance) *slog.Logger {
	if i <= j.replayed {
		return slog.New(slog.DiscardHandler)
	}
	return j.logger
}

// Listener receives the log's notices in order. A notice is a log value that holds only a message
// for the members, such as the announcement of a consistency check. The Listener runs on the commit
// acknowledgment path, so it must not block or call the journal. It may retain the text.
type Listener func(i paxos.Instance, kind entry.Kind, text []byte)

// Listen sets the listener for all notices that are processed from now on.
func (j *Journal) Listen(f Listener) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.listen = f
}

// AwaitTransaction arranges for f to be called once, for the next transaction that takes effect in
// the log. f must not block or call the journal. Passing nil cancels the pending callback.
func (j *Journal) AwaitTransaction(f func(gtid.GTID)) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.await = f
}

// OnStatement arranges for f to be called from now on for each valid transaction that is logged as
// SQL text, such as DDL. Statements that span several log entries are not reported. f must not
// block or call the journal.
func (j *Journal) OnStatement(f func(Statement)) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.observe = f
}

// Recorder is a callback that receives the events of each transaction that takes effect in the log.
// The parameter instance is the log position at which the transaction ends. The parameter statement
// is true if the transaction might be a statement, such as DDL.
//
// The parameter events is nil in two cases. Either the transaction spans several log entries, or
// the call reports a whole range of transactions that the journal has skipped, as after Rebase. For
// a skipped range, statement is true if any of its transactions might be a statement.
//
// A Recorder must not block, call the journal or retain the events.
type Recorder func(instance uint64, events []byte, statement bool)

// OnTransaction arranges for f to be called for each transaction from now on. It first calls f once
// with nil events, which tells f that it has missed all earlier log entries.
func (j *Journal) OnTransaction(f Recorder) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.record = f
	j.recordTransaction(j.next-1, nil, true)
}

func (j *Journal) recordTransaction(i paxos.Instance, events []byte, statement bool) {
	if statement {
		j.lastStatement = i
	}
	if j.record != nil {
		j.record(uint64(i), events, statement)
	}
}

// begin resets the journal to a base. The caller holds mu, or has exclusive access.
func (j *Journal) begin(b Base) {
	j.next = max(b.Next, 1)
	j.classifier = classifier{epoch: b.Epoch}
	j.members = b.Members
	j.executed = b.Executed.Clone()
	j.before = b.Executed.Clone()
	j.empty = &gtid.Set{}
	j.epochs = epochs{b.Epoch.Instance}
	j.setSettings(b.Settings)
	j.disabled, j.ignored = b.Disabled, Voided(j)
	j.files, j.ended = b.Files, nil
	if j.next == 1 {
		j.files = newFile(1, 0, b.Executed.Clone())
	}
	j.baseFile = j.files.Number
	j.index = index{}
	j.open = map[string]paxos.Instance{}
	j.addCheckpoint()
}

// addCheckpoint adds a checkpoint of the present state.
func (j *Journal) addCheckpoint() {
	j.index.add(checkpoint{
		next: j.next, classifier: j.classifier, executed: j.executed.Clone(), members: j.members, bytes: j.bytes, undecided: j.undecided(),
		settings: j.settings, disabled: j.disabled, files: j.files,
	})
}

// Rebase makes the journal skip ahead to the state b, without reading the log entries in between.
// It first calls install, which must make the log start at the instance b.Next. The journal does
// not read the log while install runs.
func (j *Journal) Rebase(b Base, install func() error) error {
	j.advancing.Lock()
	defer j.advancing.Unlock()
	if err := install(); err != nil {
		return err
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	if b.Next > j.next {
		j.begin(b)
		j.skipped = j.next - 1
		j.Statements.skipped()
		j.recordTransaction(j.next-1, nil, true)
		j.failed = nil
	}
	return nil
}

// SkippedThrough returns the last position that Rebase has kept from the Listener, or 0.
func (j *Journal) SkippedThrough() paxos.Instance {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.skipped
}

// Follow keeps the journal current until the context ends or the log cannot be read. Other
// goroutines may use the journal concurrently.
func (j *Journal) Follow(ctx context.Context) error {
	for {
		if err := j.Advance(ctx); err != nil {
			return err
		}
		if err := j.log.WaitChosen(ctx, j.Through()+1); err != nil {
			return fmt.Errorf("follow log: %w", err)
		}
	}
}

// Advance processes all currently chosen entries. A caller that needs an up-to-date journal calls
// Advance directly instead of waiting for Follow. This saves a goroutine switch on the commit
// acknowledgment path.
func (j *Journal) Advance(ctx context.Context) error {
	j.advancing.Lock()
	defer j.advancing.Unlock()
	for i, end := j.Through()+1, j.log.Chosen(); i <= end; i++ {
		if err := ctx.Err(); err != nil {
			return fmt.Errorf("follow log: %w", err)
		}
		if err := j.step(i); err != nil {
			j.mu.Lock()
			j.failed = err
			j.mu.Unlock()
			return err
		}
	}
	j.changed.Send()
	return nil
}

// step processes the entry at i.
func (j *Journal) step(i paxos.Instance) error {
	e, err := j.log.Read(i)
	if err != nil {
		return fmt.Errorf("follow log: read instance %d: %w", i, err)
	}
	if e.Kind != paxos.Normal {
		j.mu.Lock()
		j.next = i + 1
		if e.Kind == paxos.Membership {
			j.members = bytes.Clone(e.Data)
		}
		j.mu.Unlock()
		return nil
	}
	v := &j.value
	if err := v.Decode(e.Data); err != nil {
		return fmt.Errorf("follow log: instance %d: %w (was it written by a newer version of this program?)", i, err)
	}
	var change entry.Change
	if v.Kind == entry.Settings {
		if change, err = entry.DecodeChange(v.Events); err != nil {
			return fmt.Errorf("follow log: instance %d: %w (was it written by a newer version of this program?)", i, err)
		}
	}
	if _, voids := change.Set[string(VoidKey)]; voids {
		if err := j.undoVoided(voidedOf(j.settings.with(i, change))); err != nil {
			return fmt.Errorf("follow log: undo the transactions voided at instance %d: %w", i, err)
		}
	}
	found := j.examine(i, v)
	j.mu.Lock()
	defer j.mu.Unlock()
	j.apply(i, v)
	if v.Kind == entry.Settings {
		j.changeSettings(i, change)
	}
	j.decide(found.xa)
	for _, g := range found.empty {
		j.empty.Add(g)
	}
	for _, c := range found.events {
		j.disabled = j.disabled.with(c)
		j.eventsChanged.Send()
	}
	j.next = i + 1
	j.bytes += uint64(len(e.Data))
	if j.index.note(len(e.Data)) && !j.classifier.open {
		j.addCheckpoint()
		if j.Snapshots.due(j.bytes) {
			j.Snapshots.add(newSnapshot(j))
		}
	}
	return nil
}

func (j *Journal) apply(i paxos.Instance, v *entry.Value) {
	j.counts.Values++
	switch j.classifier.apply(i, v) {
	case void:
		j.counts.Void++
		j.loggerFor(i).Warn("value_void", "instance", i, "kind", v.Kind.String(), "epoch", v.Epoch, "node", v.Node,
			"newest_epoch", j.classifier.epoch.Number)
	case epochStart:
		j.counts.Epochs++
		j.before = j.executed.Clone()
		j.epochs = j.epochs.with(i)
		j.reportSettings(i, true)
		j.loggerFor(i).Info("epoch_began", "instance", i, "epoch", v.Epoch, "node", v.Node, "server_uuid", v.ServerUUID.String())
	case notice:
		j.counts.Notices++
		if j.listen != nil {
			j.listen(i, v.Kind, bytes.Clone(v.Events))
		}
	case wholeTxns, finalChunk:
		if j.await != nil {
			j.await(v.Txns[0].GTID)
			j.await = nil
		}
		rest := v.Events
		for k := range v.Txns {
			if n := v.Txns[k].Size; n <= uint64(len(rest)) { // false for a chunked transaction, because the value holds only its last chunk
				if s, ok := statementOf(v.Txns[k].GTID, rest[:n]); ok {
					s.Instance = i
					j.Statements.statement(s)
					if j.observe != nil {
						j.observe(s)
					}
				}
				j.Statements.changed(v.Txns[k].GTID, changeOf(rest[:n]))
				j.recordTransaction(i, rest[:n], queryevent.IsStatement(rest[:n]))
				rest = rest[n:]
			} else {
				j.Statements.lastChunk(v.Txns[k].GTID)
				j.recordTransaction(i, nil, j.Statements.large)
			}
			j.counts.Transactions++
			j.counts.Bytes += v.Txns[k].Size
			if j.executed.Contains(v.Txns[k].GTID) {
				j.counts.Repeated++
				j.logger.Warn("transaction_repeated", "instance", i, "gtid", v.Txns[k].GTID.String())
				continue
			}
			j.setFiles(j.files.with(v.Txns[k].Size, v.Epoch, j.executed))
			j.executed.Add(v.Txns[k].GTID)
		}
	}
}

// Through returns the last processed instance.
func (j *Journal) Through() paxos.Instance {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.next - 1
}

// LastStatement returns a position that changes with each transaction that is logged as a statement, such
// as DDL or an account statement.
func (j *Journal) LastStatement() paxos.Instance {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.lastStatement
}

// WaitThrough waits until the log is processed up to and including i.
func (j *Journal) WaitThrough(ctx context.Context, i paxos.Instance) error {
	for {
		if err := j.Advance(ctx); err != nil {
			return err
		}
		if j.Through() >= i {
			return nil
		}
		if err := j.log.WaitChosen(ctx, i); err != nil {
			return fmt.Errorf("wait for instance %d: %w", i, err)
		}
	}
}

// Confirm checks that the master of the given epoch was still the master at log position i. It
// waits until the log is processed through i, and returns nil if that epoch is still the newest. In
// that case, every value that this master proposed up to i takes effect. It returns ErrSuperseded
// if a newer epoch has begun.
func (j *Journal) Confirm(ctx context.Context, epoch uint64, i paxos.Instance) error {
	if err := j.WaitThrough(ctx, i); err != nil {
		return err
	}
	if newest := j.Epoch().Number; newest != epoch {
		return fmt.Errorf("confirm epoch %d at instance %d: epoch %d is the newest: %w", epoch, i, newest, ErrSuperseded)
	}
	return nil
}

// Executed returns the GTIDs of all valid transactions so far. The caller owns the set.
func (j *Journal) Executed() *gtid.Set {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.executed.Clone()
}

// End returns the results of Through and Executed for the same moment.
func (j *Journal) End() (paxos.Instance, *gtid.Set) {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.next - 1, j.executed.Clone()
}

// Contains reports whether every transaction of the set is in the log and valid.
func (j *Journal) Contains(set *gtid.Set) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.executed.ContainsSet(set)
}

// Disabled returns the disabled scheduled events. The result is immutable.
func (j *Journal) Disabled() *DisabledEvents {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.disabled
}

// Epoch returns the newest epoch.
func (j *Journal) Epoch() Epoch {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.classifier.epoch
}

// Counts returns the journal's counters.
func (j *Journal) Counts() Counts {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.counts
}

// Err returns the error that stopped the journal, or nil.
func (j *Journal) Err() error {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.failed
}

// start returns the checkpoint at which a replica with the given GTID set starts reading. The
// result forgotten holds the trimmed transactions that the replica has executed, but whose GTIDs it
// lost in a crash. The result ordered is the replica's GTID set without empty and errant
// transactions; see Journal.orderedGTIDs.
func (j *Journal) start(set *gtid.Set) (at checkpoint, forgotten, ordered *gtid.Set, err error) {
	first := j.log.First()
	j.mu.Lock()
	defer j.mu.Unlock()
	ordered = j.orderedGTIDs(set)
	at, forgotten, err = j.index.find(set, ordered, first)
	return at, forgotten, ordered, err
}

// Moved returns a channel that is closed once the journal has advanced beyond instance i. The
// channel may already be closed.
func (j *Journal) Moved(i paxos.Instance) <-chan struct{} {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.next-1 > i {
		done := make(chan struct{})
		close(done)
		return done
	}
	return j.changed.Wait()
}
