// Command election uses a Paxos group only for leader election. At most one node is master at any
// time: the one that holds the lease.
//
//	go run ./samples/election            three nodes in this process; the master periodically hands over
//	go run ./samples/election -node 1    node 1 only; start 2 and 3 in other terminals, and kill the master
//
// A program may act as master only while LeaseValid returns true, and must finish each action
// within LeaseRemaining.
package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"github.com/phxsql/phxsql/paxos"
	"github.com/phxsql/phxsql/paxos/node"
	"github.com/phxsql/phxsql/samples/internal/run"
)

func main() {
	var f run.Flags
	f.Register(flag.CommandLine)
	every := flag.Duration("hand-over", 3*time.Second, "with all nodes in this process: time after which the master hands over; 0 for never")
	flag.Parse()
	ctx, stop := run.Interrupt()
	defer stop()
	if err := elect(ctx, f, *every, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "election:", err)
		os.Exit(1)
	}
}

// elect reports each change of master until the context is done.
func elect(ctx context.Context, f run.Flags, every time.Duration, out io.Writer) error {
	c, err := run.Start(f, "election", func(paxos.NodeID, string) (node.Group, error) { return node.Group{}, nil })
	if err != nil {
		return err
	}
	defer c.Close() //nolint:errcheck // the process is about to exit
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	events := make(chan string)
	for id, n := range c.Nodes {
		wg.Go(func() { watch(ctx, id, n, events) })
	}
	handOver := make(<-chan time.Time)
	if f.Node == 0 && every > 0 {
		t := time.NewTicker(every)
		defer t.Stop()
		handOver = t.C
	}
	for {
		select {
		case s := <-events:
			fmt.Fprintln(out, s)
		case <-handOver:
			for _, n := range c.Nodes {
				if n.LeaseValid(run.Group) {
					_ = n.Transfer(run.Group, 0) // the node may have just lost leadership, so ignore the error
				}
			}
		case err := <-c.Failed:
			return err
		case <-ctx.Done():
			return nil
		}
	}
}

// watch reports when a node becomes the master or stops being the master. The node sends no
// notification when its lease expires, so watch also checks the node at the time when the lease is
// due to expire.
func watch(ctx context.Context, id paxos.NodeID, n *node.Node, events chan<- string) {
	master := false
	for {
		changed := n.Changed(run.Group)
		if now := n.LeaseValid(run.Group); now != master {
			master = now
			s := fmt.Sprintf("node %d is no longer master", id)
			if now {
				s = fmt.Sprintf("node %d is master, for %v unless renewed", id, n.LeaseRemaining(run.Group).Round(time.Millisecond))
			}
			select {
			case events <- s:
			case <-ctx.Done():
				return
			}
		}
		timer := time.NewTimer(max(10*time.Millisecond, n.LeaseRemaining(run.Group)))
		select {
		case <-changed:
		case <-timer.C:
		case <-ctx.Done():
		}
		timer.Stop()
		if ctx.Err() != nil {
			return
		}
	}
}
