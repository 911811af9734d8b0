package consistency

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

// maxRecorded limits the number of chunks in a Recording. Each chunk takes a few hundred bytes of
// memory. Further chunks are not recorded.
const maxRecorded = 100_000

// Recording holds the checksums that this member computed during a consistency check. They are used
// to verify another server that later replays the same log, as in a test restore.
type Recording struct {
	mu      sync.Mutex
	rounds  map[string]recorded
	chunks  int
	ended   bool
	partial bool // the size limit or the timeout was reached
}

type recorded struct {
	chunks []Chunk
	sums   []Sum
}

// add records the checksums of a round.
func (r *Recording) add(round *Round, sums []Sum) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ended || round.Confirm || round.Repair || len(sums) != len(round.Chunks) {
		return
	}
	if r.chunks+len(sums) > maxRecorded {
		r.partial = true
		return
	}
	r.chunks += len(sums)
	r.rounds[round.ID] = recorded{round.Chunks, sums}
}

// Left returns the number of rounds that remain to be compared.
func (r *Recording) Left() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.rounds)
}

// Partial reports whether the recording ended before it covered all rows.
func (r *Recording) Partial() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.partial
}

// ErrDiffered is returned by Record if the consistency check finds that this member's rows differ
// from the master's. A backup taken from this member would contain the same wrong rows.
var ErrDiffered = errors.New("rows of this member differed from the master")

// Record runs a consistency check and returns this member's checksums. If the timeout expires, it
// returns the checksums recorded so far.
//
// Record does not always start at the first table. If a check is already in progress, the recording
// starts at the table that this check has reached. That is nearly always the case if the data is
// too large to check within the timeout, so successive calls cover different tables.
func (a *Checker) Record(ctx context.Context, timeout time.Duration) (*Recording, error) {
	r := &Recording{rounds: map[string]recorded{}}
	a.recording.Store(r)
	defer a.recording.CompareAndSwap(r, nil)
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	res, err := a.Now(limited, api.AuditRequest{})
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ended = true
	if limited.Err() != nil && ctx.Err() == nil && len(r.rounds) > 0 {
		r.partial = true
		return r, nil
	}
	if err != nil {
		return nil, err
	}
	for _, d := range res.Diverged {
		if d.Node == a.o.Self {
			return nil, fmt.Errorf("%w: in %s, %s", ErrDiffered, d.Tables[0], d.Where)
		}
	}
	if !slices.Contains(res.Nodes, a.o.Self) || len(r.rounds) == 0 {
		return nil, errors.New("this member could not take part in the audit")
	}
	return r, nil
}

// Compare verifies a server against the checksums that were recorded for one comparison round. The
// text argument is the log entry that announced the round. The server must have been sent all
// transactions before that entry, and none after it.
//
// Compare returns the number of rows read, and the location of the first difference, or "" if
// nothing differs. It skips a round that was not recorded or was already compared.
func (r *Recording) Compare(ctx context.Context, s Database, text []byte, rate int) (rows uint64, differs string, err error) {
	round, err := DecodeRound(text)
	if err != nil {
		return 0, "", err
	}
	r.mu.Lock()
	was, known := r.rounds[round.ID]
	r.mu.Unlock()
	if !known {
		return 0, "", nil
	}
	at, err := round.position()
	if err != nil {
		return 0, "", err
	}
	if err := at.await(ctx, s); err != nil {
		return 0, "", err
	}
	session, end, err := s.Session(ctx)
	if err != nil {
		return 0, "", err
	}
	defer end()
	if err := table.Exec(ctx, session, markAsOwn, Settings); err != nil {
		return 0, "", fmt.Errorf("prepare to compare rows: %w", err)
	}
	res, err := (&reader{Session: session}).sumAll(ctx, was.chunks, rate, false)
	if err != nil {
		return 0, "", err
	}
	r.mu.Lock()
	delete(r.rounds, round.ID)
	r.mu.Unlock()
	rows, differs = was.against(res.Sums)
	return rows, differs, nil
}

// against compares another server's checksums with the recorded checksums. It returns the number of
// compared rows, and a description of the first bad chunk. A chunk is bad if it differs, or if the
// other server could not read it. Advisory chunks are ignored.
func (was recorded) against(sums []Sum) (rows uint64, differs string) {
	for i, p := range was.chunks {
		if p.Rule != "" || was.sums[i].Unknown != "" {
			continue
		}
		if sums[i].Unknown != "" {
			return rows, p.Table.String() + ", which cannot be read: " + sums[i].Unknown
		}
		rows += sums[i].Rows
	}
	const member, other = 1, 2
	for _, d := range Judge(len(was.chunks), []Result{{Node: member, Sums: was.sums}, {Node: other, Sums: sums}}, member) {
		if p := was.chunks[d.Chunk]; !p.Advisory() {
			return rows, p.Table.String() + ", " + d.Place(p)
		}
	}
	return rows, ""
}
