package host

// A turn processes everything that waits for a group. Turns of a group never overlap, but they
// do not always run in the same goroutine: whoever brings input runs the turn itself if no other
// one is running (runTurns), which saves the time and the CPU of waking a goroutine for each
// message, sync and proposal. The group's own loop runs turns for callers that must not, and
// takes over from those that have run maxInline.

// maxInline limits the turns that one caller runs in a row.
const maxInline = 8

// runTurns makes sure that a turn begins after this call began. If a turn is running already,
// its goroutine runs another one; otherwise it runs here.
func (g *Group) runTurns() {
	g.work.Store(true)
	for n := 0; g.work.Load(); n++ {
		if n == maxInline {
			g.wake()
			return
		}
		if !g.turning.TryLock() {
			return // the holder checks work after it has unlocked
		}
		g.work.Store(false)
		if !g.over {
			if err := g.turn(); err != nil {
				g.host.fail(err)
				g.end()
			}
		}
		g.turning.Unlock()
	}
}

// wake lets the group's loop run a turn.
func (g *Group) wake() {
	select {
	case g.signal <- struct{}{}:
	default:
	}
}

// run is the group's loop.
func (g *Group) run() {
	defer g.host.wg.Done()
	for {
		select {
		case <-g.host.stop:
			g.turning.Lock()
			defer g.turning.Unlock()
			if !g.over {
				g.end()
			}
			return
		case <-g.signal:
			g.runTurns()
		}
	}
}
