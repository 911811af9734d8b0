package main

import (
	"fmt"
	"os"
	"runtime/pprof"
	"strconv"
	"time"
)

// nodeSpec describes one node process of a cluster.
type nodeSpec struct {
	index  int // node 0 is the leader
	port   int // the base port; node i listens on port+i, or on port+i+3*g if the system needs a port for each group g
	groups int
	dir    string
}

func (s nodeSpec) addr(node, group int) string {
	return "127.0.0.1:" + strconv.Itoa(s.port+node+nodes*group)
}

const (
	nodes = 3
	// electionTimeout is the time within which node 0 must lead all groups.
	electionTimeout = 20 * time.Second
	// proposeTimeout is the time within which a value must be committed.
	proposeTimeout = 10 * time.Second
)

// system starts one node of a library. On node 0 it returns the propose function once the node
// leads all groups. On the other nodes it returns nil.
type system func(s nodeSpec) (propose, error)

var systems = map[string]system{
	"ours":       startOurs,
	"ours-tls":   startOursTLS,
	"etcd-raft":  startEtcd,
	"hashi-raft": startHashi,
	"dragonboat": startDragonboat,
}

// nodeMain is the main function of a node process:
// node SYSTEM INDEX PORT GROUPS DIR.
func nodeMain(args []string) error {
	if len(args) != 5 {
		return fmt.Errorf("start node: %d arguments, want 5", len(args))
	}
	start := systems[args[0]]
	if start == nil {
		return fmt.Errorf("start node: unknown system %q", args[0])
	}
	s := nodeSpec{dir: args[4]}
	for i, to := range []*int{&s.index, &s.port, &s.groups} {
		n, err := strconv.Atoi(args[i+1])
		if err != nil {
			return fmt.Errorf("start node: %w", err)
		}
		*to = n
	}
	do, err := start(s)
	if err != nil {
		return fmt.Errorf("start %s: %w", args[0], err)
	}
	return serve(os.Stdin, os.Stdout, s.groups, do)
}

// poll waits until ok returns true. It is used only while a cluster starts.
func poll(limit time.Duration, what string, ok func() bool) error {
	for end := time.Now().Add(limit); !ok(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			return fmt.Errorf("%s not within %v", what, limit)
		}
	}
	return nil
}

// profile starts a CPU profile, unless the file name is empty. The returned function stops the
// profile, and writes a heap profile next to it.
func profile(name string) (stop func(), err error) {
	if name == "" {
		return func() {}, nil
	}
	f, err := os.Create(name)
	if err != nil {
		return nil, fmt.Errorf("create profile: %w", err)
	}
	if err := pprof.StartCPUProfile(f); err != nil {
		f.Close()
		return nil, fmt.Errorf("start profile: %w", err)
	}
	return func() {
		pprof.StopCPUProfile()
		f.Close()
		if f, err := os.Create(name + ".heap"); err == nil {
			_ = pprof.WriteHeapProfile(f) // the CPU profile is still usable if this fails
			f.Close()
		}
	}, nil
}
