package drill

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/phxsql/phxsql/internal/consensus/host"
)

// Nodes are some nodes of a cluster.
type Nodes []*Node

// each does something to all of them at once.
func (ns Nodes) each(f func(*Node) error) error {
	var wg sync.WaitGroup
	errs := make([]error, len(ns))
	for i, n := range ns {
		wg.Go(func() { errs[i] = f(n) })
	}
	wg.Wait()
	return errors.Join(errs...)
}

// withData are those that have a server.
func (ns Nodes) withData() Nodes {
	return slices.DeleteFunc(slices.Clone(ns), func(n *Node) bool { return n.Witness })
}

// mendDisks ends all faults of disks; who waits for one goes on.
func (ns Nodes) mendDisks() {
	for _, n := range ns {
		n.mendDisk()
	}
}

// logTails are the ends of what their agents have said.
func (ns Nodes) logTails() string {
	var b strings.Builder
	for _, n := range ns {
		fmt.Fprintf(&b, "--- node %d\n%s\n", n.ID, n.LogTail())
	}
	return b.String()
}

// clock is the one by which a node measures leases. It can be made wrong.
type clock struct {
	path string // of the file that the node reads
	skew host.Skew
}

// set makes the clock wrong. Only with Options.Clocks.
func (c *clock) set(s host.Skew) error {
	c.skew = s
	return host.WriteSkew(c.path, s)
}
