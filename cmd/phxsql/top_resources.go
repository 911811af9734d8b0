package main

import (
	"fmt"
	"io"
	"math"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/paxos"
)

// memberResources is one member's line of 'phxsql top'.
type memberResources struct {
	ID   paxos.NodeID `json:"id"`
	Name string       `json:"name"`
	api.Resources
	Statements *api.StatementLoad `json:"statements,omitempty"`
	Sessions   *api.SessionLoad   `json:"sessions,omitempty"`
	Errors     []api.ErrorCount   `json:"statement_errors,omitempty"`
}

// resourcesOf returns the resource usage of the members. It omits the figures of unreachable
// members, because those figures are out of date.
func resourcesOf(st api.Status) []memberResources {
	list := make([]memberResources, len(st.Members))
	for i, m := range st.Members {
		list[i].ID, list[i].Name = m.ID, m.Name
		if !m.Alive || m.Load == nil {
			continue
		}
		list[i].Statements, list[i].Sessions = m.Load.Statements, m.Load.Sessions
		list[i].Errors = m.StatementErrors
		if m.Load.Resources != nil {
			list[i].Resources = *m.Load.Resources
		}
	}
	return list
}

func renderResources(w io.Writer, list []memberResources) {
	share := func(used, limit *float64, limitText string) string {
		if used == nil || limit == nil || *limit <= 0 {
			return "-"
		}
		return fmt.Sprintf("%.0f%% of %s", 100**used / *limit, limitText)
	}
	number := func(n *float64) string {
		if n == nil {
			return "-"
		}
		return fmt.Sprint(math.Round(*n*100) / 100)
	}
	fmt.Fprintln(w, "MEMBER\tCPU\tMEMORY\tDISK READ/S\tDISK WRITTEN/S\tBUFFER POOL\tMISSES/S")
	for _, m := range list {
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\t%s\n", orDash(tableCell(m.Name)), share(m.CPUs, m.CPULimit, number(m.CPULimit)),
			share(m.Memory, m.MemoryLimit, optionalSize(m.MemoryLimit)), optionalSize(m.DiskRead), optionalSize(m.DiskWritten),
			share(m.BufferPoolUsed, m.BufferPoolSize, optionalSize(m.BufferPoolSize)), number(m.BufferPoolMisses))
	}
	fmt.Fprintln(w)
}
