package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
)

// minRunningSeconds is the time from which 'phxsql top' lists an unfinished statement. The process list
// counts whole seconds, and can show 1 for a statement that has just begun.
const minRunningSeconds = 2

// runningStatement sums up the sessions that have been running one statement for long.
type runningStatement struct {
	oldest   api.ActiveSession
	sessions int
	seconds  int64
}

// runningStatements returns the unfinished statements, those that have taken the most time first.
func runningStatements(sessions []api.ActiveSession) (list []runningStatement) {
	for _, s := range sessions {
		if s.Internal || s.Seconds < minRunningSeconds || (s.Command != "Query" && s.Command != "Execute") {
			continue
		}
		i := slices.IndexFunc(list, func(r runningStatement) bool {
			return s.Digest != "" && r.oldest.Digest == s.Digest && r.oldest.Schema == s.Schema
		})
		if i < 0 {
			i, list = len(list), append(list, runningStatement{})
		}
		r := &list[i]
		r.sessions++
		r.seconds += s.Seconds
		if s.Seconds > r.oldest.Seconds {
			r.oldest = s
		}
	}
	slices.SortStableFunc(list, func(a, b runningStatement) int { return cmp.Compare(b.seconds, a.seconds) })
	return list
}

func renderRunning(w io.Writer, list []runningStatement) {
	if len(list) == 0 {
		return
	}
	fmt.Fprintln(w, "Still running, and not yet counted in Top SQL\nDIGEST\tTIME\tSESSIONS\tLONGEST\tDATABASE\tSTATEMENT")
	for _, r := range list {
		s := r.oldest
		fmt.Fprintf(w, "%.8s\t%v\t%d\t%v\t%s\t%s\n", orDash(s.Digest), time.Duration(r.seconds)*time.Second, r.sessions,
			time.Duration(s.Seconds)*time.Second, orDash(tableCell(s.Schema)), activeStatement(s))
	}
	fmt.Fprintln(w)
}
