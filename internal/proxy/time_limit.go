package proxy

import (
	"context"
	"strconv"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/lifecycle"
	"github.com/phxsql/phxsql/internal/proxy/state"
)

// On one server, max_execution_time includes all waits of a query. The proxy therefore counts it from the command's arrival.
// It determines the limit only for a command that waits, because the server enforces it for all others.

// These values of currentCommand.timeLimit say that the limit is not known. Zero means that there is none.
const (
	limitUndetermined time.Duration = -1
	limitOnServer     time.Duration = -2 // the session has no trackers, so the server must be asked
)

// errTimedOut is the server's error for a query that has exceeded max_execution_time.
var errTimedOut = wire.Error{
	Code: wire.CodeQueryTimeout, State: stateGeneral, Message: "Query execution was interrupted, maximum statement execution time exceeded",
}

// determineTimeLimit sets the time limit of the current command from its description. The caller holds mu.
func (d *dispatcher) determineTimeLimit(described *state.Command) {
	c := &d.current
	if c.timeLimit != limitUndetermined {
		return
	}
	c.timeLimit = 0
	if !d.s.role.tracksState() {
		return
	}
	limit, known := described.TimeLimit()
	c.timeLimit = limit
	if !known {
		c.timeLimit = limitOnServer
	}
}

// learnTimeLimit determines the time limit of a held command that has not reached the stages, or whose limit only the server knows.
// The context is that of the wait.
func (d *dispatcher) learnTimeLimit(ctx context.Context, packet []byte) {
	s, c := d.s, &d.current
	s.mu.Lock()
	if ctx.Err() == nil && c.timeLimit == limitUndetermined && !d.busy && s.role.tracksState() && len(packet) <= chunkSize {
		s.confineLocked(func() {
			var described state.Command
			d.state.Describe(&described, packet[wire.HeaderSize:])
			d.determineTimeLimit(&described)
		})
	}
	inspector, connection := s.port.proxy.opt.Inspector, s.handshake.Greeting.Connection
	asks := c.timeLimit == limitOnServer && inspector != nil && s.target.Kind == RouteLocal
	s.mu.Unlock()
	if !asks {
		return
	}
	limited, cancel := context.WithTimeout(ctx, inspectTimeout)
	defer cancel()
	value, _ := inspector.SystemVariable(limited, connection, state.MaxExecutionTime) // after a failure, only the server enforces the limit
	milliseconds, _ := strconv.ParseUint(value, 10, 32)
	s.mu.Lock()
	defer s.mu.Unlock()
	if ctx.Err() == nil {
		c.timeLimit = time.Duration(milliseconds) * time.Millisecond
	}
}

// countsTime reports whether the server would miss a part of the current command's time. That is also the case if the master
// may hold the command, because the session has migrated during the recovery phase. The caller holds mu.
func (d *dispatcher) countsTime() bool {
	s := d.s
	if d.current.hasWaited() || !s.viaMember || s.migration.since.IsZero() {
		return d.current.hasWaited()
	}
	p, age := s.port.proxy, time.Since(s.connected)
	_, afterCrash := p.phaseLimits(false)
	_, planned := p.phaseLimits(true)
	return age < afterCrash || (age < planned && p.masterRecovers())
}

// limitExecution is called when the current command is sent. If it has waited, its query is interrupted when the rest of its
// time has passed. The caller holds mu.
func (d *dispatcher) limitExecution() {
	s, c := d.s, &d.current
	if c.timeLimit <= 0 || !d.countsTime() {
		return
	}
	arrivedAt := c.arrivedAt
	time.AfterFunc(c.timeLimit-c.age(), func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.ending == nil && c.arrivedAt == arrivedAt && c.step(lifecycle.Deadline) == lifecycle.Interrupt {
			s.conversation.Interrupted(&errTimedOut, false)
			s.startKill(true)
		}
	})
}
