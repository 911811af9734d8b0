// Package migrations brings what an earlier release has stored into the current form, so that all
// other code knows only that form. See docs/internals/migrations.md.
package migrations

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/release"
)

// Step is one migration of a target of the type T.
type Step[T any] struct {
	// Name says what the step does, and begins with a verb.
	Name string
	// Needs is set if the previous release cannot read the result. The step and all later ones then
	// wait until the cluster's version has reached this number.
	Needs release.Number
	// RepeatUntil is set if the previous release would store the old form again after a return to it.
	// The step then runs although it is recorded, until the cluster's version has reached this number.
	RepeatUntil release.Number
	// Apply makes its changes durable before it returns. It must complete an interrupted call, and
	// leave the current form unchanged: new, cloned and restored data has no record.
	Apply func(context.Context, T) error
}

// List holds the migrations of one kind of target. The number of a step is its position, from 1, so
// a released step is never removed or moved.
type List[T any] []Step[T]

// Record holds the number of the last completed step of a target, or 0.
type Record interface {
	Load() (done int, err error)
	Store(ctx context.Context, done int) error
}

// Options are the parameters of List.Run.
type Options struct {
	Record Record
	// AtLeast compares the cluster's version. It is nil for a target outside a cluster.
	AtLeast func(release.Number) bool
	Logger  *slog.Logger
}

// Run applies the steps that the record lacks, in order, and records each. A step that must wait for
// the cluster's version ends the run without an error. Calls for one target must not overlap.
func (l List[T]) Run(ctx context.Context, target T, o Options) error {
	done, err := o.Record.Load()
	if err != nil {
		return fmt.Errorf("read the record of migrations: %w", err)
	}
	before := func(version release.Number) bool { return version != 0 && (o.AtLeast == nil || !o.AtLeast(version)) }
	for i, step := range l {
		number := i + 1
		if number <= done && !before(step.RepeatUntil) {
			continue
		}
		if before(step.Needs) {
			return nil
		}
		if err := step.Apply(ctx, target); err != nil {
			return fmt.Errorf("%s (migration %d): %w", step.Name, number, err)
		}
		if number <= done {
			continue
		}
		if err := o.Record.Store(ctx, number); err != nil {
			return fmt.Errorf("record migration %d: %w", number, err)
		}
		o.Logger.Debug("migration completed", "name", step.Name)
	}
	return nil
}

// File is a Record in the file with this path.
type File string

type fileContent struct {
	Done int `json:"done"`
}

// Load returns 0 if the file is missing or damaged, because every step can be repeated.
func (f File) Load() (done int, err error) {
	content, _, err := datadir.Load[fileContent](string(f))
	if errors.Is(err, datadir.ErrCorrupt) {
		return 0, nil
	}
	return content.Done, err
}

// Store replaces the file atomically and durably.
func (f File) Store(_ context.Context, done int) error {
	return datadir.Save(string(f), fileContent{done})
}
