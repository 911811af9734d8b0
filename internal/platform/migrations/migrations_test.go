package migrations

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/phxsql/phxsql/internal/platform/release"
)

var errKilled = errors.New("killed")

// target lists its actions, which are steps and writes of the record. The action failAt fails.
type target struct {
	File
	actions []string
	failAt  int
}

func newTarget(t *testing.T) *target {
	return &target{File: File(filepath.Join(t.TempDir(), "record"))}
}

func (x *target) act(name string) error {
	x.actions = append(x.actions, name)
	if len(x.actions) == x.failAt {
		return errKilled
	}
	return nil
}

func (x *target) Store(ctx context.Context, done int) error {
	if err := x.act("record"); err != nil {
		return err
	}
	return x.File.Store(ctx, done)
}

func step(name string, needs release.Number) Step[*target] {
	return Step[*target]{Name: name, Needs: needs, Apply: func(_ context.Context, x *target) error { return x.act(name) }}
}

func (x *target) run(t *testing.T, l List[*target], atLeast func(release.Number) bool) error {
	return l.Run(t.Context(), x, Options{Record: x, AtLeast: atLeast, Logger: slog.New(slog.DiscardHandler)})
}

func (x *target) expect(t *testing.T, err error, want ...string) {
	t.Helper()
	if err != nil || !slices.Equal(x.actions, want) {
		t.Errorf("the actions are %q (%v), want %q", x.actions, err, want)
	}
	x.actions, x.failAt = nil, 0
}

func TestOnlyUnrecordedStepsAreRepeated(t *testing.T) {
	list := List[*target]{step("a", 0), step("b", 0)}
	all := []string{"a", "record", "b", "record"}
	for i := range all {
		x := newTarget(t)
		x.failAt = i + 1
		if err := x.run(t, list, nil); !errors.Is(err, errKilled) {
			t.Fatalf("action %d has failed, but Run returned %v", x.failAt, err)
		}
		x.expect(t, nil, all[:i+1]...)
		x.expect(t, x.run(t, list, nil), all[i-i%2:]...)
		x.expect(t, x.run(t, list, nil))
	}
}

func TestStepsWaitForClusterVersion(t *testing.T) {
	list := List[*target]{step("a", 0), step("b", release.Current), step("c", 0)}
	x := newTarget(t)
	version := release.Previous
	atLeast := func(n release.Number) bool { return version >= n }
	x.expect(t, x.run(t, list, nil), "a", "record")
	x.expect(t, x.run(t, list, atLeast))
	version = release.Current
	x.expect(t, x.run(t, list, atLeast), "b", "record", "c", "record")
}

func TestStepIsRepeatedWhileNodeCanHaveRunPreviousRelease(t *testing.T) {
	list := List[*target]{step("a", 0), step("b", 0)}
	list[0].RepeatUntil = release.Current
	x := newTarget(t)
	version := release.Previous
	atLeast := func(n release.Number) bool { return version >= n }
	x.expect(t, x.run(t, list, atLeast), "a", "record", "b", "record")
	x.expect(t, x.run(t, list, atLeast), "a")
	version = release.Current
	x.expect(t, x.run(t, list, atLeast))
}

func TestPreviousReleaseKeepsLongerRecord(t *testing.T) {
	list := List[*target]{step("a", 0), step("b", 0)}
	x := newTarget(t)
	x.expect(t, x.run(t, list, nil), "a", "record", "b", "record")
	x.expect(t, x.run(t, list[:1], nil))
	x.expect(t, x.run(t, list, nil))
}

func TestDamagedRecordRepeatsAllSteps(t *testing.T) {
	x := newTarget(t)
	if err := os.WriteFile(string(x.File), []byte(`{"done":`), 0o600); err != nil {
		t.Fatal(err)
	}
	x.expect(t, x.run(t, List[*target]{step("a", 0)}, nil), "a", "record")
}
