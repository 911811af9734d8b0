package libraries

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/lab/drill"
)

// reference is what a program does on a stock server.
type reference struct {
	commands []string
	result   string
	before   []state // the committed state before each command; nil for a migration
	final    state
}

// check returns an error if a run that was paused before a command has ended in a way in which it cannot end on one server.
// A service may fail, but a migration must not.
func (r *reference) check(pauseAt int, told outcome, stored state) error {
	switch {
	case told.word == "done" && told.detail != r.result:
		return fmt.Errorf("the result is %s\ninstead of %s", told.detail, r.result)
	case told.word == "done" && !slices.Equal(stored, r.final):
		return fmt.Errorf("it has succeeded, but the data differs from the stock server's:\n%s", difference(r.final, stored))
	case told.word == "done":
		return nil
	case r.before == nil:
		return errors.New("the migration has not finished")
	case r.commits() == 1 && slices.Equal(stored, r.final) && !slices.Equal(r.before[pauseAt-1], r.final):
		return errors.New("its only write or transaction is stored, but was reported as failed")
	case !slices.ContainsFunc(r.statesFrom(pauseAt), func(s state) bool { return slices.Equal(s, stored) }):
		return fmt.Errorf("it has left data that the stock server never had from that command on:\n%s", difference(r.final, stored))
	}
	return nil
}

// statesFrom returns the committed states from before a command until the end.
func (r *reference) statesFrom(command int) []state {
	return append(slices.Clone(r.before[command-1:]), r.final)
}

// commits returns how often the committed state changes.
func (r *reference) commits() int {
	return len(slices.CompactFunc(r.statesFrom(1), slices.Equal)) - 1
}

func difference(want, got state) string {
	return drill.Difference(strings.Join(want, "\n"), strings.Join(got, "\n"))
}

func TestReferenceDetectsWrongEnds(t *testing.T) {
	var empty state
	half, whole := state{"debit"}, state{"credit", "debit"}
	transaction := &reference{result: "2 rows", before: []state{empty, empty, empty}, final: whole}
	twoWrites := &reference{result: "2 rows", before: []state{empty, half, whole}, final: whole}
	writeAndRead := &reference{result: "2 rows", before: []state{empty, whole, whole}, final: whole}
	migration := &reference{result: "2 rows", final: whole}
	done, failed := outcome{"done", "2 rows"}, outcome{"failed", "error 1213"}
	for _, c := range []struct {
		name      string
		reference *reference
		told      outcome
		stored    state
		right     bool
	}{
		{"continued", transaction, done, whole, true},
		{"rolled back", transaction, failed, empty, true},
		{"another result", transaction, outcome{"done", "1 row"}, whole, false},
		{"half a transaction", transaction, done, half, false},
		{"half a failed transaction", transaction, failed, half, false},
		{"stored, but reported as failed", transaction, failed, whole, false},
		{"the second write has failed", twoWrites, failed, half, true},
		{"a write before the pause is lost", twoWrites, failed, empty, false},
		{"a read after the commit has failed", writeAndRead, failed, whole, true},
		{"the commit before that read is lost", writeAndRead, failed, empty, false},
		{"finished migration", migration, done, whole, true},
		{"failed migration", migration, failed, whole, false},
	} {
		if err := c.reference.check(2, c.told, c.stored); (err == nil) != c.right {
			t.Errorf("%s: %v", c.name, err)
		}
	}
}
