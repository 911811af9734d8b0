package drill

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/phxsql/phxsql/internal/consensus/host"
	"github.com/phxsql/phxsql/internal/lab/launch"
)

// Nodes are some nodes of a cluster.
type Nodes []*Node

// each calls f concurrently for all nodes.
func (ns Nodes) each(f func(*Node) error) error {
	var wg sync.WaitGroup
	errs := make([]error, len(ns))
	for i, n := range ns {
		wg.Go(func() { errs[i] = f(n) })
	}
	wg.Wait()
	return errors.Join(errs...)
}

// specs returns the addresses and files of the nodes.
func (ns Nodes) specs() []launch.Node {
	var specs []launch.Node
	for _, n := range ns {
		specs = append(specs, n.Node)
	}
	return specs
}

// withData returns the nodes that have a server.
func (ns Nodes) withData() Nodes {
	return slices.DeleteFunc(slices.Clone(ns), func(n *Node) bool { return n.Witness })
}

// healDisks clears all disk faults, which unblocks pending I/O.
func (ns Nodes) healDisks() {
	for _, n := range ns {
		n.healDisk()
	}
}

// logTails returns the last lines of each agent's log.
func (ns Nodes) logTails() string {
	var b strings.Builder
	for _, n := range ns {
		fmt.Fprintf(&b, "--- node %d\n%s\n", n.ID, n.LogTail())
	}
	return b.String()
}

// clock is the clock with which a node measures leases. It can be skewed.
type clock struct {
	path string // the skew file that the node reads
	skew host.Skew
}

// set skews the clock. It requires Options.Clocks.
func (c *clock) set(s host.Skew) error {
	c.skew = s
	return host.WriteSkew(c.path, s)
}
