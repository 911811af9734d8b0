package main

import (
	"fmt"
	"io"
	"strings"

	"github.com/phxsql/phxsql/internal/admin/api"
)

// failoverObstacles maps each cause that makes a failover impossible to its text in 'phxsql
// status'. The texts must not contain a role or state, such as "voter" or "master". Scripts grep
// for those words to find rows of the member table, and would match these texts too.
var failoverObstacles = map[api.Cause]string{
	api.CauseNoQuorum:    "the remaining members would not be a majority",
	api.CauseNoCandidate: "no other member is able to take over",
	api.CausePaused:      "it is paused, see phxsql resume",
}

// renderFailover prints the estimated duration of a failover, and the factors that would prolong
// it. These lines are informational, and do not count as problems.
func renderFailover(w io.Writer, st api.Status) {
	var lines []string
	switch f := st.Failover; {
	case f == nil:
	case f.Estimate == nil:
		lines = append(lines, "failover is not possible now: "+failoverObstacles[f.Cause])
	default:
		lines = append(lines, "estimated failover time: "+f.Estimate.String())
	}
	for _, m := range st.Members {
		if m.Alive && m.Backlog != nil {
			lines = append(lines, m.DisplayName()+" "+m.Backlog.String())
		}
		if m.Alive && m.ConcurrentAlter != nil {
			lines = append(lines, m.DisplayName()+" runs concurrently: "+m.ConcurrentAlter.String())
		}
	}
	if len(lines) > 0 {
		fmt.Fprintf(w, "\n%s\n", strings.Join(lines, "\n"))
	}
	if k := st.KeylessTables; k != nil {
		renderKeyless(w, k)
	}
}

func renderKeyless(w io.Writer, k *api.KeylessTables) {
	fmt.Fprintln(w, "\nlarge tables without a primary key, whose changes are slow to replicate:")
	for _, t := range k.Largest {
		fmt.Fprintf(w, "  %s (about %d rows)\n", t.Table, t.Rows)
	}
	if more := k.Count - len(k.Largest); more > 0 {
		fmt.Fprintf(w, "  and %d more\n", more)
	}
}
