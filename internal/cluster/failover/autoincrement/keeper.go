// Package autoincrement carries AUTO_INCREMENT counters through a planned switchover.
//
// Only committed rows advance a follower's counter. If an application gets the ID 7 and rolls its
// row back, the next master would give 7 to another row, which a single server never does. A Keeper
// prevents that in four steps:
//
//  1. Note records the tables into which the master's clients may insert.
//  2. Before a switchover, Review forgets those whose counters follow from their committed rows.
//  3. When the writes have ended, Save stores the counters of the others in the replicated log.
//  4. The next master calls Restore, which raises its own counters. It does so after the replays,
//     because some of those need the server to generate their IDs again.
//
// The pause thus covers only the tables that are ahead or have just been written to. Nothing is
// written to the binary log.
package autoincrement

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/proxy/programs"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

const (
	// pauseLimit limits the reading of counters in Save, and their raising in Restore, because clients
	// wait meanwhile. The remaining counters are then not carried over, and the node logs a warning.
	pauseLimit = 2 * time.Second
	// dispatchTime is how long a command may take from Note to the server.
	dispatchTime = time.Second
	// countersPerKey keeps a change below entry.MaxChange, even if JSON escapes each character of
	// the longest names.
	countersPerKey = 64
	author         = "switchover"
)

// savedKeys hold the counters that the next master must restore. The suffix is the log position of
// the preceding change of the settings, so no key is used twice.
const savedKeys journal.Prefix[[]counter] = "switchover.counters."

// counter is the next value that a table would generate.
type counter struct {
	Schema string `json:"schema"`
	Table  string `json:"table"`
	Next   uint64 `json:"next"`
}

// Options connects a Keeper to the other components.
type Options struct {
	Server   *sqladmin.Client
	Programs func() *programs.Index
	Settings journal.WatchFunc
	Change   journal.ChangeFunc
	Logger   *slog.Logger
}

// Keeper carries the counters of one node. It is safe for concurrent use.
type Keeper struct {
	o     Options
	marks marks
}

// New returns a Keeper that has noted no table.
func New(o Options) *Keeper { return &Keeper{o: o} }

// Review forgets the tables whose counters every follower has reached once it has applied the log.
// It runs while clients write. Whatever it has not examined when ctx ends is left to Save.
func (k *Keeper) Review(ctx context.Context) {
	if err := k.review(ctx); err != nil {
		k.o.Logger.Debug("AUTO_INCREMENT counters not reviewed", telemetry.KeyError, err)
	}
}

func (k *Keeper) review(ctx context.Context) error {
	marked := k.marks.list()
	if len(marked) == 0 {
		return nil
	}
	s, err := k.open(ctx)
	if err != nil {
		return err
	}
	defer s.end()
	horizon, err := s.oldestStatement(ctx) // a statement that is still running can generate more values
	if err != nil {
		return err
	}
	ahead := map[mark]bool{}
	for _, m := range marked {
		found, err := s.resolve(ctx, m, k.o.Programs())
		if err != nil {
			return err
		}
		for _, t := range found {
			if !s.followsFromRows(ctx, t) {
				ahead[mark{table: t.name}] = true
				k.marks.add(mark{table: t.name})
			}
		}
		if !ahead[m] {
			k.marks.forget(m, horizon.Add(-dispatchTime))
		}
	}
	return nil
}

// Save stores the counters that may be ahead of the followers'. The server must accept no more
// writes, and this node must still be the leader. A failure is only logged.
func (k *Keeper) Save(ctx context.Context) {
	counters, err := k.read(ctx)
	if err != nil {
		k.warn(err)
	}
	for len(counters) > 0 {
		part := counters[:min(len(counters), countersPerKey)]
		counters = counters[len(part):]
		_, err := k.o.Change(ctx, func(now *journal.Settings) (entry.Change, error) {
			return savedKeys.Key(fmt.Sprint(uint64(now.At))).Change(author, part)
		})
		if err != nil {
			k.warn(err)
			return
		}
	}
	k.marks.reset()
}

// read returns the counters of the marked tables. After an error, it returns those that it has read.
func (k *Keeper) read(ctx context.Context) (counters []counter, err error) {
	marked := k.marks.list()
	if len(marked) == 0 {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, pauseLimit)
	defer cancel()
	s, err := k.open(ctx)
	if err != nil {
		return nil, err
	}
	defer s.end()
	for _, m := range marked {
		found, err := s.resolve(ctx, m, k.o.Programs())
		for _, t := range found {
			counters = append(counters, counter{Schema: t.name.Schema, Table: t.name.Name, Next: t.next})
		}
		if err != nil {
			return counters, err
		}
	}
	return counters, nil
}

// Restore raises the server's counters to the saved ones, and then removes those from the log in the
// background. While the server is read-only, it does nothing. A failure is only logged.
func (k *Keeper) Restore(ctx context.Context) {
	now, _ := k.o.Settings()
	saved := maps.Collect(savedKeys.All(now))
	if len(saved) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, pauseLimit)
	defer cancel()
	s, err := k.open(ctx)
	if err != nil {
		k.warn(err)
		return
	}
	defer s.end()
	if s.readOnly {
		return
	}
	for _, counters := range saved {
		for _, c := range counters {
			name := table.Name{Schema: c.Schema, Name: c.Table}
			k.marks.add(mark{table: name}) // the other followers are still behind
			if err := s.raise(ctx, name, c.Next); err != nil {
				k.warn(fmt.Errorf("raise the counter of %v: %w", name, err))
			}
		}
	}
	go k.remove(context.WithoutCancel(ctx), saved)
}

// remove deletes saved counters. If that fails, the next master restores them again.
func (k *Keeper) remove(ctx context.Context, saved map[string][]counter) {
	_, err := k.o.Change(ctx, func(now *journal.Settings) (entry.Change, error) {
		c := entry.Change{By: author}
		for suffix := range saved {
			savedKeys.Key(suffix).Unset(&c, now)
		}
		return c, nil
	})
	if err != nil {
		k.o.Logger.Debug("saved AUTO_INCREMENT counters not removed", telemetry.KeyError, err)
	}
}

func (k *Keeper) warn(err error) {
	k.o.Logger.Warn("the values of rolled-back AUTO_INCREMENT rows may be generated again", telemetry.KeyError, err)
}
