package drill

import (
	"database/sql"
	"math/rand/v2"
	"time"
)

// These constants control the idle clients, which detect stale reads from a deposed master. A read
// is provably stale only if it is sent after the new master has acknowledged a newer write. A busy
// client cannot send such a read while the old master is paused, because it is still waiting for
// the response to an earlier statement. That statement began before the failover, so it may
// legitimately return an old value. An idle client instead leaves its connection to the old master
// unused until the newer write is acknowledged.
const (
	idlePause  = 4 * time.Second        // maximum time between two operations of an idle client, which only check that its connection works
	silentFor  = 500 * time.Millisecond // a port counts as silent after this long without a response
	idleLimit  = 20 * time.Second       // maximum time that an idle client avoids a silent port
	idlePoll   = 50 * time.Millisecond  // how often an idle client checks its port
	idleSpread = 250 * time.Millisecond // maximum random delay before reading from a deposed master
)

// startIdleClient starts a client that rarely uses its connection, and avoids using it while the
// port does not respond. Once the master behind the port is deposed, the client reads the most
// recently written register (row), to detect a stale read.
func (r *Registers) startIdleClient(env Env, port string, client int) error {
	return r.client(env, port, registersSchema, time.Millisecond, func(conn *sql.Conn) error {
		op := r.idle(port)
		if r.ctx.Err() != nil {
			return r.ctx.Err()
		}
		return r.execute(conn, port, client, op)
	})
}

// idle waits until an idle client (see startIdleClient) should send its next operation to the given
// port, and returns that operation.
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
	return r.randomOp(port)
}

// portState reports whether a port has stopped responding, and whether the master behind that port
// has been deposed. The master counts as deposed if a write succeeded through another port, and
// that write began more than silentFor after this port's last response.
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
