package host

// A turn is one iteration of a group's event loop, and processes all pending input. Turns of a
// group never overlap, but they do not always run in the same goroutine. If no turn is running, the
// goroutine that delivers input runs the turn itself (runTurns). This saves the latency and CPU
// cost of waking a goroutine for each message, sync and proposal. Each group also has its own
// goroutine. That goroutine runs the turn if the delivering goroutine calls wake instead of
// runTurns, or has already run maxInline turns in a row.

// maxInline limits how many consecutive turns of the event loop one caller runs in its own
// goroutine.
const maxInline = 8

// runTurns ensures that the event loop processes all input that was queued before the call. The
// calling goroutine normally runs the turn itself. If another goroutine is already running a turn,
// runTurns returns immediately, and that goroutine runs one more turn.
func (g *Group) runTurns() {
	g.hasWork.Store(true)
	for n := 0; g.hasWork.Load(); n++ {
		if n == maxInline {
			g.wake()
			return
		}
		if !g.turnMu.TryLock() {
			return // another goroutine holds the lock, and will check hasWork after unlocking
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

// wake asks the group's own goroutine to run a turn of the event loop.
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
