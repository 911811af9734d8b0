package proxy

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/socket"
	"github.com/phxsql/phxsql/internal/proxy/freshness"
	"github.com/phxsql/phxsql/internal/proxy/header"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
)

// A link is the connection on which a session of the splitting port runs queries on a follower.
// This file implements the follower's end, where the link is a session of the read-only port. If
// the follower cannot fulfill a request, it closes the link.

// catchUpTimeout is how long a follower may take to catch up with the master, or to get the
// master's confirmation. It is shorter than followerTimeout, which also includes the network delay.
const catchUpTimeout = 300 * time.Millisecond

// admitLink delays the login if a splitting port has opened the session to run queries on this
// follower. It waits until the local server has caught up with the master, so that the login is
// checked against the current accounts.
func (s *session) admitLink() error {
	if s.role != roleLink {
		return nil
	}
	_, err := s.advanceLink(protocol.ComRead)
	return err
}

// advanceLink runs on a follower before and after a query from the splitting port. Before the query
// (protocol.ComRead), it waits until the local server has applied every acknowledged write. After
// the query (protocol.ComConfirm), it waits until the master has committed every transaction that
// the query can have seen. It returns the log position that it has waited for.
func (s *session) advanceLink(code byte) (position uint64, err error) {
	cluster := s.port.proxy.opt.Split.Cluster
	if cluster == nil || s.port.rw {
		return 0, header.ErrRefused
	}
	socket.HandOff(s.socket)
	ctx, cancel := context.WithTimeout(context.Background(), catchUpTimeout)
	defer cancel()
	if code == protocol.ComConfirm {
		return cluster.Confirm(ctx, s.stages.link.applied)
	}
	s.stages.link.applied, err = cluster.CatchUp(ctx)
	return s.stages.link.applied, err
}

// linkState is a session's state for the stages of roleLink.
type linkState struct {
	applied uint64      // the log position from the last Cluster.CatchUp
	watch   *time.Timer // kills the query if its connection has closed
	// read is set during a query that protocol.ComRead has announced. The session's mu guards it.
	read *linkRead
}

// linkRead lets the query's result and both responses to protocol.ComRead share one write.
type linkRead struct {
	first []byte // the first response, until it is sent
}

// advanceLink is the stage that answers the splitting port's own commands.
func (d *dispatcher) advanceLink() result {
	code, argument := d.payload[0], d.payload[1:]
	if code == protocol.ComRead {
		return d.beginRead(argument)
	}
	if len(argument) != 0 || code != protocol.ComConfirm {
		return next()
	}
	position, err := d.s.advanceLink(code)
	if errors.Is(err, freshness.ErrLocked) {
		return refuse(new(failure(wire.CodeUnknown, stateGeneral, err.Error())))
	}
	if err != nil {
		return d.closeLink(err)
	}
	return end(d.respond(appendLinkResponse(nil, position)))
}

func (d *dispatcher) closeLink(err error) result {
	d.s.port.proxy.log.Debug("link closed", "client", d.s.addr(), "err", err)
	d.s.finish(ending{kind: endClosed})
	return end(errDetached)
}

// appendLinkResponse appends the response to one of the splitting port's own commands.
func appendLinkResponse(b []byte, position uint64) []byte {
	return wire.AppendPacket(b, 1, (&protocol.Result{AffectedRows: position}).Append(nil))
}

// beginRead handles protocol.ComRead. It holds back the first response, but for no longer than
// livenessInterval; see killIfAbandoned.
func (d *dispatcher) beginRead(position []byte) result {
	s, link := d.s, &d.s.stages.link
	known := false
	if cluster := s.port.proxy.opt.Split.Cluster; cluster != nil && len(position) == 8 {
		link.applied, known = cluster.HasApplied(binary.BigEndian.Uint64(position))
	}
	if !known {
		if _, err := s.advanceLink(protocol.ComRead); err != nil {
			return d.closeLink(err)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	link.read = &linkRead{first: appendLinkResponse(nil, link.applied)}
	d.dispatched()
	s.endCommand(needsNoResponse)
	return end(nil)
}

// frameRead is the filter that adds the responses to protocol.ComRead to a part of the query's result. If the master must be
// asked for the second response, linkState.read remains set after the last part. The caller holds mu.
func (s *session) frameRead(part []byte, last bool) []byte {
	link := &s.stages.link
	if link.read == nil {
		return part
	}
	if link.read.first != nil {
		part = append(link.read.first, part...)
		link.read.first = nil
	}
	if !last {
		return part
	}
	through, ok := s.port.proxy.opt.Split.Cluster.Confirmed(link.applied)
	if !ok {
		return part
	}
	link.read = nil
	return appendLinkResponse(slices.Clip(part), through)
}

// takeUnconfirmedRead reports whether the result of a query is complete, but lacks the second response to
// protocol.ComRead. The caller holds mu, and must call confirmRead once it has locked s.writing for that result.
func (s *session) takeUnconfirmedRead() bool {
	link := &s.stages.link
	if link.read == nil || s.conversation.Pending() {
		return false
	}
	link.read = nil
	return true
}

func (s *session) confirmRead() {
	packet := wire.AppendPacket(nil, 0, []byte{protocol.ComConfirm})
	s.mu.Lock()
	received := s.receive(packet)
	s.mu.Unlock()
	if received {
		s.dispatcher.submit(packet, fromClient)
	}
}

// flushRead sends the first response to protocol.ComRead, if it is still held back.
func (s *session) flushRead() {
	s.writing.Lock()
	defer s.writing.Unlock()
	var first []byte
	s.mu.Lock()
	if read := s.stages.link.read; read != nil {
		first, read.first = read.first, nil
	}
	s.mu.Unlock()
	if first != nil {
		_ = s.send(s.client, first) // a failure is detected by the next read from the client
	}
}

// sendForLink is the stage that sends a link's command to the server, and watches the link meanwhile.
func (d *dispatcher) sendForLink() result {
	link := &d.s.stages.link
	if link.watch == nil {
		d.s.mu.Lock()
		link.watch = time.AfterFunc(livenessInterval, d.killIfAbandoned)
		d.s.mu.Unlock()
	}
	defer link.watch.Reset(livenessInterval)
	return d.send()
}

// killIfAbandoned kills a query on this follower if the splitting port that sent it has closed the
// connection. Otherwise the server would run the query to its end, and the query's metadata locks
// could block replication until then. It also shows the splitting port that a slow query has begun.
func (d *dispatcher) killIfAbandoned() {
	s, opt := d.s, &d.s.port.proxy.opt
	s.mu.Lock()
	running := s.conversation.Pending()
	id := s.handshake.Greeting.Connection
	abandoned := s.ending != nil || hungUp(s.socket)
	if running && !abandoned {
		s.stages.link.watch.Reset(livenessInterval)
	}
	s.mu.Unlock()
	if running && abandoned && opt.Members != nil {
		ctx, cancel := context.WithTimeout(context.Background(), membersTimeout)
		defer cancel()
		_ = opt.Members.Kill(ctx, opt.Node, Kill{ID: id, Query: true}) // fails if the server has stopped or the query has ended
	}
	s.flushRead()
}

// closeLinks closes the connections on which splitting ports run queries on this node. It is called
// when this node becomes the master, to free server connections for the sessions that migrate here.
func (p *Proxy) closeLinks() {
	for _, s := range p.ro.all() {
		s.mu.Lock()
		if s.role == roleLink {
			s.stop(ending{kind: endClosed})
		}
		s.mu.Unlock()
	}
}
