package drill

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// floodPause is how long a flood waits after a connection has been refused.
const floodPause = 250 * time.Millisecond

// spareDescriptors is the number of file descriptors that an agent has left when its limit is lowered.
const spareDescriptors = 30

// floodedProxyConnections is proxy.max_connections while clients use it up.
const floodedProxyConnections = "20"

// flood keeps opening sessions at a node until the repair, and leaves them open. It returns when the
// first one has been refused.
func (s *scene) flood(ctx context.Context, n *Node) error {
	db, err := s.Open(n.RW, "", s.authority.verifying)
	if err != nil {
		return err
	}
	clients := newClientGroup(ctx)
	full := make(chan struct{})
	refused := sync.OnceFunc(func() { close(full) })
	clients.wg.Go(func() {
		defer refused()
		defer db.Close()
		holdSessions(clients.ctx, db, refused)
	})
	s.undo = append(s.undo, func(context.Context) error {
		clients.Stop()
		return nil
	})
	<-full
	return nil
}

// holdSessions opens sessions until the context ends, and then closes them. It calls refused
// whenever it cannot open another.
func holdSessions(ctx context.Context, db *sql.DB, refused func()) {
	var held []*sql.Conn
	for ctx.Err() == nil && len(held) < maxFloodConnections {
		attempt, cancel := context.WithTimeout(ctx, attemptTimeout)
		conn, err := db.Conn(attempt)
		cancel()
		if err == nil {
			held = append(held, conn)
			continue
		}
		refused()
		wait(ctx, floodPause)
	}
	refused()
	<-ctx.Done()
	for _, conn := range held {
		discard(conn)
	}
}

func exhaustEngine(ctx context.Context, s *scene) (string, error) {
	n, text := s.victim()
	return "clients of " + text + " use up engine.max_connections", s.flood(ctx, n)
}

func exhaustProxy(ctx context.Context, s *scene) (string, error) {
	n, text := s.victim()
	s.undo = append(s.undo, func(ctx context.Context) error { return s.configure(ctx, "unset", "proxy.max_connections") })
	if err := s.configure(ctx, "set", "proxy.max_connections", floodedProxyConnections); err != nil {
		return "", err
	}
	return "clients of " + text + " use up proxy.max_connections", s.flood(ctx, n)
}

// exhaustDescriptors lowers an agent's limit on open files, and lets clients use up the rest. If the
// agent restarts, it has its former limit, and the clients would use up the connections instead. A
// restart therefore ends the flood.
func exhaustDescriptors(ctx context.Context, s *scene) (string, error) {
	n, text := s.victim()
	pid := n.PID()
	open, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", pid))
	var former unix.Rlimit
	if err = errors.Join(err, unix.Prlimit(pid, unix.RLIMIT_NOFILE, nil, &former)); err != nil {
		return "", fmt.Errorf("count open files of node %d: %w", n.ID, err)
	}
	lowered := unix.Rlimit{Cur: uint64(len(open)) + spareDescriptors, Max: former.Max}
	if err := unix.Prlimit(pid, unix.RLIMIT_NOFILE, &lowered, nil); err != nil {
		return "", fmt.Errorf("limit open files of node %d: %w", n.ID, err)
	}
	agent := n.agent
	s.undo = append(s.undo, func(context.Context) error {
		if !agent.Running() {
			return nil
		}
		return ignoreGone(unix.Prlimit(pid, unix.RLIMIT_NOFILE, &former, nil))
	})
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		defer cancel()
		select {
		case <-agent.Exited():
		case <-ctx.Done():
		}
	}()
	return "clients use up the file descriptors of " + text, s.flood(ctx, n)
}
