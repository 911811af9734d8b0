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
	mayKill := true // the command may be a KILL that needs no server
	for ; ; origin = afterWait {
		s.mu.Lock()
		if !d.ready() {
			origin = d.awaitServer(packet, mayKill)
			mayKill = mayKill && origin != withoutServer
		}
		if s.ending == nil && origin != withoutServer && s.interruption() == nil {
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
		err := s.confine(func() error { return d.attempt(origin) })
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

// attempt returns errors as dispatcher.dispatch does.
func (d *dispatcher) attempt(origin commandOrigins) error {
	d.origin = origin
	if i := d.s.interruption(); i != nil {
		return i.retry(d)
	}
	return d.dispatch(origin)
}

// awaitServer holds the current command until the dispatcher is ready or the session has ended, and then returns afterWait.
// It returns withoutServer as soon as the dispatcher of a detached session is free, if the command must be refused or may be
// a KILL. The caller holds mu, which is released meanwhile.
func (d *dispatcher) awaitServer(packet []byte, mayKill bool) commandOrigins {
	s := d.s
	urgent := mayKill && len(packet) <= maxListingLength && mentionsKill(packet[wire.HeaderSize:])
	proceeds := func() bool {
		if s.migration.stage != attached {
			s.port.waitingCommands.add(s)
		}
		s.migration.expedite()
		return d.ready() || (urgent && !d.busy && s.migration.stage == detached && s.interruption() == nil && len(packet) < wire.MaxPayload)
	}
	for refused := false; s.ending == nil && !proceeds(); {
		if refused { // the stages find the same event again
			s.changed.Wait()
			continue
		}
		s.mu.Unlock()
		err := d.holdPacket(packet, lifecycle.Server, func(ctx context.Context) error {
			s.awaitCondition(ctx, proceeds)
			return nil
		})
		s.mu.Lock()
		_, refused = errors.AsType[*wire.Error](err)
		urgent = urgent || refused
	}
	if d.ready() {
		return afterWait
	}
	return withoutServer
}

// describeWithoutServer is the stage that analyzes the command of a detached session.
func (d *dispatcher) describeWithoutServer() result {
	d.state.Describe(&d.command, d.payload)
	return next()
}

// reviewWithoutServer is like reviewCommand, for a detached session.
func (d *dispatcher) reviewWithoutServer() result {
	d.s.mu.Lock()
	defer d.s.mu.Unlock()
	return nextOrRefuse(d.checkEvents(d.packet))
}
