package drill

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"
)

// poolOpeners is the number of sessions that a Pool opens or checks at a time, except in a storm.
const poolOpeners = 8

// reconnectPause is the delay between two connection attempts of a pooled session.
const reconnectPause = 100 * time.Millisecond

// Pool holds idle sessions, as the connection pools of applications do. Each session has its own
// state, which must survive a change of master. It is safe for concurrent use.
type Pool struct {
	ports map[string]*sql.DB // by the address of a read-write port
	addrs []string           // the keys of ports, in the order of the nodes

	mu       sync.Mutex // held while sessions are in use
	sessions []*pooledSession
	report   PoolReport
}

// PoolReport is the result of checking pooled sessions.
type PoolReport struct {
	Checked int
	Lost    []error // one for each session that was closed or failed
	Damaged []error // one for each session that responded with a state other than its own
}

// OpenPool opens sessions, and distributes them evenly among the target's read-write ports.
func OpenPool(ctx context.Context, t Target, sessions int) (*Pool, error) {
	if err := prepare(ctx, t, "CREATE DATABASE IF NOT EXISTS "+schema); err != nil {
		return nil, err
	}
	p := &Pool{ports: map[string]*sql.DB{}}
	for _, ports := range t.Ports() {
		if p.ports[ports.RW] != nil {
			continue
		}
		db, err := t.Open(ports.RW, schema)
		if err != nil {
			p.Close()
			return nil, err
		}
		p.ports[ports.RW] = db
		p.addrs = append(p.addrs, ports.RW)
	}
	for id := range sessions {
		p.sessions = append(p.sessions, &pooledSession{id: id})
	}
	if err := p.Spread(ctx, p.addrs...); err != nil {
		p.Close()
		return nil, err
	}
	return p, nil
}

// Close closes all sessions.
func (p *Pool) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, s := range p.sessions {
		s.close()
	}
	for _, db := range p.ports {
		_ = db.Close()
	}
}

// Spread distributes the sessions evenly among the given read-write ports. It reopens only those
// that are closed or have to move.
func (p *Pool) Spread(ctx context.Context, addrs ...string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	var current []string
	for _, s := range p.sessions {
		current = append(current, s.addr)
	}
	wanted := spread(current, addrs)
	return forSessions(p.sessions, poolOpeners, func(s *pooledSession) error {
		if s.addr == wanted[s.id] {
			return nil
		}
		return p.reopen(ctx, s, wanted[s.id:s.id+1])
	})
}

// spread assigns each session to one of the addresses, so that none has more than its share. A
// session keeps its current address if possible.
func spread(current, addrs []string) []string {
	room := map[string]int{}
	for i := range current {
		room[addrs[i%len(addrs)]]++
	}
	wanted := make([]string, len(current))
	for i, addr := range current {
		if room[addr] > 0 {
			wanted[i] = addr
			room[addr]--
		}
	}
	for i := range wanted {
		if wanted[i] == "" {
			wanted[i] = addrs[slices.IndexFunc(addrs, func(addr string) bool { return room[addr] > 0 })]
			room[wanted[i]]--
		}
	}
	return wanted
}

// Check uses every session, and returns the results since the previous call, including those of
// storms. Lost sessions stay closed until Spread is called.
func (p *Pool) Check(ctx context.Context) PoolReport {
	p.mu.Lock()
	defer p.mu.Unlock()
	open := slices.DeleteFunc(slices.Clone(p.sessions), func(s *pooledSession) bool { return s.addr == "" })
	_ = forSessions(open, poolOpeners, func(s *pooledSession) error {
		s.check(ctx)
		return nil // the session keeps the result
	})
	p.collect(open)
	report := p.report
	p.report = PoolReport{}
	return report
}

// Storm uses all sessions of a port at the same moment. Those that are lost reconnect at once, as
// clients do when their node has failed, and try the other ports first. Storm returns when all are
// connected again.
func (p *Pool) Storm(ctx context.Context, addr string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	affected := slices.DeleteFunc(slices.Clone(p.sessions), func(s *pooledSession) bool { return s.addr != addr })
	defer p.collect(affected)
	others := slices.DeleteFunc(slices.Clone(p.addrs), func(other string) bool { return other == addr })
	return forSessions(affected, len(affected), func(s *pooledSession) error {
		s.check(ctx)
		if s.addr != "" {
			return nil
		}
		first := s.id % max(len(others), 1)
		return p.reopen(ctx, s, slices.Concat(others[first:], others[:first], []string{addr}))
	})
}

// collect adds the results of the sessions' latest checks to the report.
func (p *Pool) collect(sessions []*pooledSession) {
	for _, s := range sessions {
		p.report.Checked++
		switch {
		case errors.Is(s.failure, errWrongState):
			p.report.Damaged = append(p.report.Damaged, s.failure)
		case s.failure != nil:
			p.report.Lost = append(p.report.Lost, s.failure)
		}
	}
}

// reopen tries the ports in turn until the session is open, or the context ends.
func (p *Pool) reopen(ctx context.Context, s *pooledSession, addrs []string) error {
	for attempt := 0; ; attempt++ {
		addr := addrs[attempt%len(addrs)]
		err := s.open(ctx, p.ports[addr], addr)
		if err == nil {
			return nil
		}
		if ctx.Err() != nil {
			return fmt.Errorf("open pooled session at %s: %w", addr, err)
		}
		wait(ctx, reconnectPause)
	}
}

// forSessions calls do for each session, with at most limit calls at a time. It returns one of the
// errors.
func forSessions(sessions []*pooledSession, limit int, do func(*pooledSession) error) error {
	queue := make(chan *pooledSession, len(sessions))
	for _, s := range sessions {
		queue <- s
	}
	close(queue)
	failed := make(chan error, len(sessions))
	var wg sync.WaitGroup
	for range limit {
		wg.Go(func() {
			for s := range queue {
				if err := do(s); err != nil {
					failed <- err
				}
			}
		})
	}
	wg.Wait()
	close(failed)
	return <-failed
}
