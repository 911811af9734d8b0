package proxy

import (
	"context"
	"fmt"
	"time"
)

// Drain removes the read-write sessions from the local server, each at a point between two
// transactions. It returns the number of sessions that remain when ctx ends. New connections wait
// for the next route or for Resume.
//
// A session migrates before its next command, or when it is idle. A session
// that cannot migrate is closed immediately after a response, or when it is idle. A command that
// arrives while its session is being closed is not executed, and is counted in PortStats.Late. An
// opaque session, such as that of a clone, stays open.
func (p *Proxy) Drain(ctx context.Context) (left int, err error) {
	return p.drain(ctx, anyLeft)
}

func anyLeft(left int) bool { return left > 0 }

// drain drains the read-write port for as long as the function awaited, which gets the number of remaining
// sessions, returns true.
func (p *Proxy) drain(ctx context.Context, awaited func(left int) bool) (left int, err error) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	pt := p.rw
	if !pt.startDrain(&drain{stop: stop}) {
		return 0, fmt.Errorf("drain sessions: a drain is already in progress")
	}
	start := time.Now()
	before := pt.countLocal()
	p.log.Info("drain started", "sessions", before)
	left = pt.sweepUntil(ctx, awaited)
	p.log.Info("sessions drained", "sessions", before, "left", pt.countLocal(), "took", time.Since(start).String())
	return left, nil
}

// Resume ends a drain. Waiting connections are routed again, and the remaining sessions stay open.
func (p *Proxy) Resume() {
	pt := p.rw
	if !pt.endDrain() {
		return
	}
	pt.mu.Lock()
	all := pt.signal()
	pt.mu.Unlock()
	for _, s := range all {
		s.mu.Lock()
		s.drainer.notify()
		s.mu.Unlock()
	}
	pt.admitEarlySessions()
	p.log.Info("drain ended", "port", pt.name)
}

// startDrain starts drain d, and returns false if a drain is already in progress. New client
// connections must wait during the drain, so startDrain also aborts their attempts to connect to a
// server.
func (pt *port) startDrain(d *drain) bool {
	if !pt.drain.CompareAndSwap(nil, d) {
		return false
	}
	pt.mu.Lock()
	all := pt.signal()
	pt.mu.Unlock()
	for _, s := range all {
		s.mu.Lock()
		if s.server == nil && s.attempt != nil {
			s.attempt()
		}
		s.drainer.quietSince = time.Time{}
		s.drainer.inspected.Store(false)
		s.mu.Unlock()
	}
	return true
}

func (pt *port) endDrain() bool {
	d := pt.drain.Swap(nil)
	if d != nil {
		d.stop()
	}
	return d != nil
}

func (pt *port) countLocal() int {
	n := 0
	for _, s := range pt.all() {
		s.mu.Lock()
		if s.drainer.counts() {
			n++
		}
		s.mu.Unlock()
	}
	return n
}

// sweepUntil repeatedly checks the port's sessions, and migrates or closes the idle ones. It
// returns when no session is awaited or ctx ends.
func (pt *port) sweepUntil(ctx context.Context, awaited func(left int) bool) (left int) {
	tick := time.NewTicker(sweepInterval)
	defer tick.Stop()
	for before := 0; ; before = left {
		left = pt.sweep()
		if !awaited(left) {
			return 0
		}
		if left < before {
			pt.progress.advance()
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return pt.countLocal()
		}
	}
}

func (pt *port) sweep() (left int) {
	for _, s := range pt.all() {
		s.mu.Lock()
		if s.drainer.counts() {
			left++
			s.drainer.sweep(pt.proxy.opt.DrainGrace)
		}
		s.mu.Unlock()
	}
	return left
}
