package host

// A turn processes all pending input of a group. Turns of a group never overlap, but they do not
// always run in the same goroutine. The goroutine that delivers input runs the turn itself if none
// is running (runTurns), which saves the latency and CPU cost of waking a goroutine for each
// message, sync and proposal. The group's own loop runs turns for callers that must not run them,
// and takes over from callers that have run maxInline turns.

// maxInline limits the turns that one caller runs in a row.
const maxInline = 8

// runTurns ensures that a new turn begins after the start of this call. If a turn is already
// running, its goroutine runs another one; otherwise the turn runs in this goroutine.
func (g *Group) runTurns() {
	g.hasWork.Store(true)
	for n := 0; g.hasWork.Load(); n++ {
		if n == maxInline {
			g.wake()
			return
		}
		if !g.turnMu.TryLock() {
			return // the lock holder checks hasWork after unlocking
		}
		g.hasWork.Store(false)
		if !g.stopped {
			if err := g.turn(); err != nil {
				g.host.fail(err)
				g.shutdown()
			}
		}
		g.turnMu.Unlock()
	}
}

// wake lets the group's loop run a turn.
func (g *Group) wake() { g.signal.Send() }

// run is the group's loop.
func (g *Group) run() {
	defer g.host.wg.Done()
	for {
		select {
		case <-g.host.stop:
			g.turnMu.Lock()
			defer g.turnMu.Unlock()
			if !g.stopped {
				g.shutdown()
			}
			return
		case <-g.signal:
			g.runTurns()
		}
	}
}
