package proxy

import (
	"context"
	"errors"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/socket"
	"github.com/phxsql/phxsql/internal/proxy/lifecycle"
)

// submit dispatches the current command, whose first packet is given, until it has been sent or answered. That takes several
// attempts if the session changes its server. It returns false if the session ends first.
func (d *dispatcher) submit(packet []byte, origin commandOrigins) bool {
	s := d.s
	for ; ; origin = afterWait {
		s.mu.Lock()
		var refusal *wire.Error
		if !d.ready() {
			origin = afterWait
			refusal = d.awaitServer(packet)
		}
		if s.ending == nil && refusal == nil && s.interruption() == nil {
			s.leaveBeforeCommand(packet[wire.HeaderSize:])
		}
		if s.ending != nil {
			s.mu.Unlock()
			return false
		}
		d.acquire()
		d.draining = s.drainer.migrates()
		s.mu.Unlock()
		d.keepPacket(packet)
		err := s.confine(func() error { return d.attempt(origin, refusal) })
		d.release(err)
		if err == nil {
			return true
		}
		if errors.Is(err, errPostponed) {
			d.awaitSwitchover(packet)
		}
	}
}

// keepPacket makes a packet, whose memory belongs to the reader of the client's connection, that of the dispatcher.
func (d *dispatcher) keepPacket(packet []byte) {
	if len(packet) > chunkSize { // a packet this large already has its own buffer, so it need not be copied
		d.packet = packet
		socket.HandOff(d.s.socket) // other sessions must not wait while it is examined
	} else {
		d.packet = append(d.packet[:0], packet...)
	}
}

// attempt returns errors as dispatcher.dispatch does. The refusal is the result of awaitServer, and can be nil.
func (d *dispatcher) attempt(origin commandOrigins, refusal *wire.Error) error {
	if refusal != nil {
		return d.refuseWithoutServer(refusal)
	}
	if i := d.s.interruption(); i != nil {
		return i.retry(d)
	}
	return d.dispatch(origin)
}

// awaitServer holds the current command until the dispatcher is ready, or the session has ended. If the command must be
// refused while the session is between two servers, it instead returns the error as soon as the dispatcher is free. The
// caller holds mu, which is released meanwhile.
func (d *dispatcher) awaitServer(packet []byte) *wire.Error {
	s := d.s
	ready := func() bool {
		if s.migration.stage != attached {
			s.port.waitingCommands.add(s)
		}
		s.migration.expedite()
		return d.ready()
	}
	var refusal *wire.Error
	for s.ending == nil && refusal == nil && !d.ready() {
		s.mu.Unlock()
		err := d.holdPacket(packet, lifecycle.Server, func(ctx context.Context) error {
			s.awaitCondition(ctx, ready)
			return nil
		})
		refusal, _ = errors.AsType[*wire.Error](err)
		s.mu.Lock()
	}
	for s.ending == nil && !ready() { // once the session has a server, the stage reviewCommand refuses the command
		if !d.busy && s.migration.stage == detached && s.interruption() == nil && len(packet) < wire.MaxPayload {
			return refusal
		}
		s.changed.Wait()
	}
	return nil
}

// refuseWithoutServer responds to the current command with an error while the session is between two servers.
func (d *dispatcher) refuseWithoutServer(e *wire.Error) error {
	d.state.Describe(&d.command, d.packet[wire.HeaderSize:])
	d.command.RefuseWithoutServer(e)
	d.s.stages.replay.skipCommand()
	return d.respond(wire.AppendError(nil, d.packet[3]+1, *e))
}
