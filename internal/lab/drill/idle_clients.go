package drill

import (
	"database/sql"
	"math/rand/v2"
	"time"
)

// Detecting a stale read requires a command that is sent on an existing connection after its master
// was deposed. While a master is paused, its active clients are blocked on commands that they sent
// before the failover, and those may legitimately return old values. Idle clients therefore send
// nothing until another master has acknowledged a newer write.
const (
	idlePause  = 4 * time.Second        // maximum time between an idle client's operations, which verify its connection
	silentFor  = 500 * time.Millisecond // a port with no response for this long is silent
	idleLimit  = 20 * time.Second       // maximum time that an idle client avoids a silent port
	idlePoll   = 50 * time.Millisecond  // how often an idle client checks its port
	idleSpread = 250 * time.Millisecond // maximum random delay before reading from a deposed master
)

// startIdleClient starts a client that keeps its connection mostly idle, especially while the port
// is silent. Once the port's master is deposed, it reads the most recently written register.
func (r *Registers) startIdleClient(site Site, port string, client int) error {
	return r.client(site, port, registersSchema, time.Millisecond, func(conn *sql.Conn) error {
		op := r.idle(port)
		if r.ctx.Err() != nil {
			return r.ctx.Err()
		}
		return r.execute(conn, port, client, op)
	})
}

// idle waits until an idle client's next operation is due, and returns that operation.
func (r *Registers) idle(port string) registerOp {
	due := r.now() + int64(rand.N(idlePause))
	for r.ctx.Err() == nil {
		silent, deposed := r.portState(port)
		if deposed {
			wait(r.ctx, rand.N(idleSpread))
			return r.staleReadProbe()
		}
		if over := r.now() - due; over > 0 && (!silent || over > int64(idleLimit)) {
			break
		}
		wait(r.ctx, idlePoll)
	}
	return r.randomOp()
}

// portState reports whether a port has stopped responding, and whether another port has
// acknowledged a write that began well after this port's last response.
func (r *Registers) portState(port string) (silent, deposed bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	last := r.lastResponse[port]
	return r.now()-last > int64(silentFor), r.acked.began-last > int64(silentFor)
}

// staleReadProbe returns a read of the most recently written register, to be sent to a deposed
// master.
func (r *Registers) staleReadProbe() registerOp {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.staleReadProbes++
	return registerOp{key: r.acked.key}
}
