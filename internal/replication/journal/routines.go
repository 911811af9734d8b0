package journal

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
)

// A server executes DROP PROCEDURE, DROP FUNCTION and DROP LIBRARY in two steps. First, it drops
// the routine in a storage engine transaction that has the statement's GTID. Then it removes the
// grants on the routine, in an unlogged transaction without a GTID. If the server crashes between
// the two steps, the statement counts as executed, but the grants remain. Those grants would apply
// to the next routine of the same name.
//
// The leftover grants must be found after a crash. A grant on a nonexistent routine is not
// necessarily a leftover, because DROP DATABASE also leaves grants behind, on every member. The
// journal therefore consults the log. A grant is a leftover if the last statement that the server
// executed for the routine was a DROP. The grant cannot be newer than that DROP, because privileges
// can be granted only on an existing routine.
//
// DROP IF EXISTS of a missing routine does not count, because it has no effect, even on grants. The
// journal recognizes this case by the query event, which then lacks the XID status variable of
// atomic DDL.

const (
	// maxRoutineScan limits the search for dropped routines. The scan covers this many bytes of the
	// log, and ends at the server's last executed transaction. A crash interrupts only the last few
	// seconds of work, so an older DROP cannot have been left half done.
	maxRoutineScan = 256 << 20
	// maxRoutineHead is the number of bytes that are examined at the start of each transaction.
	// They cover the GTID event and the routine's name in the statement.
	maxRoutineHead = 64 << 10
)

// ErrLogBehind means that a server has transactions that the local log does not have yet.
var ErrLogBehind = errors.New("the server has transactions that are not yet in the log")

// Dropped returns the routines that a server has dropped and not created again. A DROP of a missing
// routine does not count. Dropped scans only the maxRoutineScan bytes of the log that precede the
// server's position. That limit also bounds the size of the result.
func (j *Journal) Dropped(ctx context.Context, have *gtid.Set) ([]queryevent.Routine, error) {
	if err := j.WaitThrough(ctx, j.log.Chosen()); err != nil {
		return nil, err
	}
	if !j.Contains(have) {
		return nil, fmt.Errorf("find dropped routines: %w", ErrLogBehind)
	}
	at := j.checkpointBefore(have, maxRoutineScan)
	j.mu.Lock()
	ordered := j.orderedGTIDs(have)
	j.mu.Unlock()
	d := dropped{gaps: newGaps(have, ordered, at.executed), found: map[queryevent.Routine]bool{}, head: make([]byte, maxRoutineHead)}
	w := walk{log: j.log, classifier: at.classifier, voided: Voided(j)}
	for i, end := at.next, j.Through(); i <= end && d.gaps.within(); i++ {
		if err := ctx.Err(); err != nil {
			return nil, fmt.Errorf("find dropped routines: %w", err)
		}
		if err := w.step(i, d.pass); err != nil {
			return nil, fmt.Errorf("find dropped routines at instance %d: %w", i, err)
		}
	}
	list := make([]queryevent.Routine, 0, len(d.found))
	for r := range d.found {
		list = append(list, r)
	}
	return list, nil
}

// checkpointBefore returns a checkpoint that precedes a server's position by about the given number
// of bytes. If the log does not reach back that far, it returns the oldest readable checkpoint.
func (j *Journal) checkpointBefore(have *gtid.Set, bytes uint64) checkpoint {
	first := j.log.First()
	j.mu.Lock()
	defer j.mu.Unlock()
	list := j.index.list
	n := max(0, j.index.within(have)-1)
	newest := list[n].bytes
	for n > 0 && list[n-1].next >= first && list[n].bytes+bytes > newest {
		n--
	}
	for n < len(list)-1 && list[n].next < first {
		n++
	}
	return list[n]
}

// dropped is the state of a log scan that finds the stored routines that were dropped and not
// created again.
type dropped struct {
	gaps  gaps
	found map[queryevent.Routine]bool
	head  []byte // reused buffer for the first maxRoutineHead bytes of a transaction
}

func (d *dropped) pass(g gtid.GTID, events io.Reader) error {
	if !d.gaps.has(g) {
		return nil
	}
	n, err := io.ReadFull(events, d.head)
	if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
		return err
	}
	switch r, change := queryevent.RoutineOf(d.head[:n]); change {
	case queryevent.RoutineDropped:
		d.found[r] = true
	case queryevent.RoutineCreated:
		for f := range d.found { // compare names case-insensitively, regardless of the server's setting
			if f.Type == r.Type && strings.EqualFold(f.Schema, r.Schema) && strings.EqualFold(f.Name, r.Name) {
				delete(d.found, f)
			}
		}
	case queryevent.RoutineUnreadable:
		clear(d.found) // forget all dropped routines, because the statement may have recreated any of them
	}
	return nil
}
