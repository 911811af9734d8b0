package undo

import (
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/mysql/rowevent"
	"github.com/phxsql/phxsql/internal/platform/display"
	"github.com/phxsql/phxsql/internal/replication/rowsearch"
)

// These constants limit how many row changes the result of an undo lists. Further row changes are
// only counted.
const (
	maxListed      = 500
	maxListedBytes = 256 << 10
	// maxValue is the number of characters to which a listed value is shortened.
	maxValue = 4096
	// maxNamed is the number of rows that an error message names.
	maxNamed = 10
)

// report counts all actions of an undo, and lists the first few actions in the undo's result.
type report struct {
	rows, conflicts         int
	done, skipped           []api.UndoStep
	doneBytes, skippedBytes int
	recomputed              []string // see api.UndoResult
	// listAll is set if the conflicts that are not in the field skipped are to be listed in more.
	listAll bool
	more    skippedKeys
}

func (r *report) add(t *target, a *action) {
	count := &r.rows
	list := &r.done
	size := &r.doneBytes
	if a.skipped {
		count = &r.conflicts
		list = &r.skipped
		size = &r.skippedBytes
	}
	*count++
	if len(*list) == maxListed || *size > maxListedBytes {
		if a.skipped && r.listAll {
			r.more.add(t, a)
		}
		return
	}
	change := (&rowevent.RawChange{Table: t.encoding, Before: a.from, After: a.to, Whole: true}).Format()
	for _, values := range []rowevent.Row{change.Before, change.After} {
		for i, v := range values {
			values[i].Text = display.ClipRunes(v.Text, maxValue)
			*size += len(v.Column) + len(values[i].Text) + 8
		}
	}
	step := api.UndoStep{Change: describeFound(rowsearch.Found{Change: &change}), Done: !a.skipped, Changed: a.conflict}
	for _, i := range t.key {
		step.Key = append(step.Key, t.columns[i].Name)
	}
	*list = append(*list, step)
}

func (r *report) result() api.UndoResult {
	return api.UndoResult{Rows: r.rows, Changed: r.conflicts, Recomputed: r.recomputed, MoreSkipped: r.more.groups,
		Steps: append(append([]api.UndoStep{}, r.skipped...), r.done...)}
}

// summarize names the first conflicting rows on one line.
func summarize(steps []api.UndoStep) string {
	var rows []string
	for _, s := range steps {
		if s.Done || len(rows) == maxNamed {
			break
		}
		text, values := s.Change.Table, s.Change.Before
		if values == nil {
			values = s.Change.After
		}
		for _, v := range values {
			if v.Value != nil && (s.Key == nil || slices.Contains(s.Key, v.Column)) {
				text += fmt.Sprintf(" %s=%.64s", v.Column, *v.Value)
			}
		}
		rows = append(rows, fmt.Sprintf("%.300s (%s)", text, s.Changed))
	}
	return strings.Join(rows, "; ")
}
