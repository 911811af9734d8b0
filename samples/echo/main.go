// Command echo replicates lines of input across three nodes. Every node prints the lines as it
// applies them, in the same order.
//
//	go run ./samples/echo               three nodes in this process
//	go run ./samples/echo -node 1       node 1 only; start 2 and 3 in other terminals
//
// A line typed on a follower is rejected with the ID of the leader.
package main

import (
	"bufio"
	"context"
	"flag"
	"fmt"
	"io"
	"os"
	"sync"

	"github.com/phxsql/phxsql/paxos"
	"github.com/phxsql/phxsql/paxos/node"
	"github.com/phxsql/phxsql/samples/internal/run"
)

// echo is a state machine that prints each value. It has no durable state, so the whole log is
// printed again after a restart.
type echo struct {
	id  paxos.NodeID
	out io.Writer
}

func (*echo) Applied() paxos.Instance { return 0 }

func (e *echo) Apply(i paxos.Instance, value []byte) any {
	fmt.Fprintf(e.out, "node %d, instance %d: %s\n", e.id, i, value)
	return string(value)
}

// lockedWriter lets several nodes write to one output, line by line.
type lockedWriter struct {
	mu sync.Mutex
	w  io.Writer
}

func (s *lockedWriter) Write(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.w.Write(b)
}

func main() {
	var f run.Flags
	f.Register(flag.CommandLine)
	flag.Parse()
	ctx, stop := run.Interrupt()
	defer stop()
	if err := echoLines(ctx, f, os.Stdin, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "echo:", err)
		os.Exit(1)
	}
}

// echoLines reads lines from the input until EOF, and replicates each line.
func echoLines(ctx context.Context, f run.Flags, in io.Reader, w io.Writer) error {
	out := &lockedWriter{w: w}
	c, err := run.Start(f, "echo", func(id paxos.NodeID, _ string) (node.Group, error) {
		return node.Group{Machine: &echo{id, out}}, nil
	})
	if err != nil {
		return err
	}
	defer c.Close() //nolint:errcheck // the process is about to exit
	fmt.Fprintln(out, "type lines; end with Ctrl-D")
	lines := make(chan string)
	go func() { // this goroutine ends at the end of the input, or when the process exits
		defer close(lines)
		for s := bufio.NewScanner(in); s.Scan(); {
			lines <- s.Text()
		}
	}()
	for {
		select {
		case line, ok := <-lines:
			if !ok {
				return nil
			}
			i, result, err := c.Propose(ctx, []byte(line))
			if err != nil {
				fmt.Fprintln(out, "refused:", err)
				continue
			}
			fmt.Fprintf(out, "agreed on %q as instance %d\n", result, i)
		case err := <-c.Failed:
			return err
		case <-ctx.Done():
			return nil
		}
	}
}
