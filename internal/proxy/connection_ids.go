package proxy

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// Each server numbers its own connections, so one connection ID can mean different sessions on
// different members, and a session gets another ID whenever it migrates. Two measures keep the IDs
// that clients know unique:
//
//   - A master skips the IDs that sessions of the read-write port had on earlier masters.
//   - A client of the read-only port receives an ID that the proxy chooses in place of the server's
//     ID, called its handshake ID. A KILL of that ID finds the session through any node.
//
// Killer refuses an ID that is still ambiguous.

const (
	// maxSessionIDs limits the IDs that are remembered for one session. At the limit, the oldest ID
	// is forgotten, except that the ID from the client's login is always kept.
	maxSessionIDs = 8
	// The connection IDs of the maxEndedIDs sessions that ended most recently stay reserved,
	// because a late KILL may be meant for one of these sessions. If the client itself closed the
	// session, the IDs are reserved only if the session lasted at least minReservedAge.
	maxEndedIDs    = 1024
	minReservedAge = time.Second
	// heldIDsTimeout limits how long a new master waits for the other members to report the
	// connection IDs that their clients know. Responses that arrive later are still used.
	heldIDsTimeout = 250 * time.Millisecond
	// firstHandshakeID is the lowest of the connection IDs that the proxy itself assigns to clients
	// of the read-only port in the handshake. Each node counts upward from a random offset, which
	// makes collisions between nodes unlikely. The IDs stay below 2^31, because some drivers store
	// them as signed integers.
	firstHandshakeID = 1 << 30
)

// connectionIDs maps connection IDs to the sessions of one port. A session can have several IDs,
// because its client may still use an ID from before a migration.
type connectionIDs struct {
	mu     sync.Mutex
	byID   map[uint32]*session
	ended  []uint32 // the IDs of recently ended sessions, oldest first
	issued uint32   // the offset of the last handshake ID
	master *heldIDs // nil until this node has been the master
}

// heldIDs is the set of connection IDs that a master must not assign to new sessions, because
// clients know them from earlier masters. The set is valid until the route of the read-write port
// changes.
type heldIDs struct {
	version uint64 // the version of the route
	collect sync.Once
	// ids has an entry for each connection ID that new sessions must not get. The value is true if
	// a member reported the ID too late, after the server had already assigned it to a new session.
	ids sync.Map
}

// sessionIDs is a session's entry in connectionIDs, and is guarded by connectionIDs.mu.
type sessionIDs struct {
	known   []uint32 // the ID from the login comes first
	refused uint32   // the last ID that connectionIDs.register rejected for this session
}

// errIDInUse means that the server assigned a connection ID that another session has or had.
// Clients may still use the ID to refer to that other session.
var errIDInUse = errors.New("the connection ID belongs to another session")

// register records the connection ID from a server's greeting on the read-write port. It returns
// errIDInUse if clients may still use that ID to refer to another session. The caller then
// reconnects to get a different ID. If the server offers this session the same ID twice in a row,
// register accepts the ID, because the server might never offer another.
func (l *connectionIDs) register(s *session, greeting []byte, w resolvedRoute) error {
	if len(greeting) < wire.HeaderSize || len(greeting) < wire.HeaderSize+wire.PayloadLen(greeting) {
		return nil
	}
	g, ok := wire.ParseGreeting(greeting[wire.HeaderSize:])
	if !ok || g.Connection == 0 {
		return nil
	}
	var master *heldIDs
	if w.route.Kind == RouteLocal {
		master = l.heldBefore(s.port.proxy, w.version)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	held := (master != nil && master.has(g.Connection)) || slices.Contains(l.ended, g.Connection)
	if other := l.byID[g.Connection]; (held || other != nil) && other != s && s.ids.refused != g.Connection {
		s.ids.refused = g.Connection
		return errIDInUse
	}
	l.add(s, g.Connection)
	return nil
}

// heldBefore returns the connection IDs that the clients of all members knew when this node became
// the master. The first call for each version of the route collects the IDs from the members.
func (l *connectionIDs) heldBefore(p *Proxy, version uint64) *heldIDs {
	l.mu.Lock()
	if l.master == nil || l.master.version < version {
		l.master = &heldIDs{version: version}
	}
	h := l.master
	l.mu.Unlock()
	h.collect.Do(func() {
		for _, id := range p.HeldIDs() {
			h.ids.Store(id, false)
		}
		if p.opt.Members == nil {
			return
		}
		collected := make(chan struct{})
		go func() {
			defer close(collected)
			ctx, cancel := context.WithTimeout(context.Background(), inspectTimeout)
			defer cancel()
			p.opt.Members.HeldIDs(ctx, func(member uint64, ids []uint32) { l.hold(h, member, ids) })
		}()
		await(collected, p.done, heldIDsTimeout)
	})
	return h
}

// hold adds the IDs that another member has reported.
func (l *connectionIDs) hold(h *heldIDs, member uint64, ids []uint32) {
	for _, id := range ids {
		if _, known := h.ids.LoadOrStore(id, false); known {
			continue
		}
		if s := l.find(id); s != nil {
			s.mu.Lock()
			if s.hop.Node != member { // if the reporting member forwards this session, the ID is the session's own and was not reused
				h.ids.Store(id, true)
			}
			s.mu.Unlock()
		}
	}
}

func (h *heldIDs) has(id uint32) bool {
	_, ok := h.ids.Load(id)
	return ok
}

// refusal returns an error if a KILL of the given ID could end the wrong session. The risk exists
// if the ID belonged to a closed session of an earlier master, because the local server may have
// reused the ID in one of two ways:
//
//   - As a follower, the server gave the ID to a read-only session or to an internal thread.
//   - As the master, the server gave the ID to a new session before a slow member reported the ID
//     as reserved.
func (l *connectionIDs) refusal(id uint32) *wire.Error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.master == nil {
		return nil
	}
	switch reused, held := l.master.ids.Load(id); {
	case held && l.byID[id] == nil:
		return unknownThread(fmt.Sprint(id))
	case reused == true:
		return ambiguousID(id)
	}
	return nil
}

// HeldIDs returns the connection IDs that clients of this node's read-write port may know,
// including those of recently ended sessions. A new master must not give these IDs to new sessions.
func (p *Proxy) HeldIDs() []uint32 {
	l := &p.rw.ids
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.AppendSeq(slices.Clone(l.ended), maps.Keys(l.byID))
}

// replaceHandshakeID assigns a connection ID to a session of the read-only port, and writes it into
// the greeting packet in place of the server's ID. A node's IDs begin at a random offset, so
// another node is unlikely to assign the same ID.
func (l *connectionIDs) replaceHandshakeID(s *session, greeting []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.byID == nil {
		l.issued = rand.Uint32()
	}
	l.issued++
	id := firstHandshakeID + l.issued%firstHandshakeID
	l.add(s, id)
	setGreetingID(greeting, id)
}

// repeatHandshakeID prepares a greeting packet that must be sent a second time on the read-only
// port. It writes into the packet the connection ID that the proxy assigned in the first greeting.
// It does nothing if the proxy has assigned no ID to the session.
func (l *connectionIDs) repeatHandshakeID(s *session, greeting []byte) {
	if ids := l.of(s); !s.port.rw && len(ids) > 0 {
		setGreetingID(greeting, ids[len(ids)-1])
	}
}

func setGreetingID(greeting []byte, id uint32) {
	_, afterVersion, _ := bytes.Cut(greeting[wire.HeaderSize:], []byte{0})
	binary.LittleEndian.PutUint32(afterVersion, id)
}

// add records an ID of a session. The caller holds mu.
func (l *connectionIDs) add(s *session, id uint32) {
	if l.byID == nil {
		l.byID = map[uint32]*session{}
	}
	l.byID[id] = s
	if slices.Contains(s.ids.known, id) {
		return
	}
	if len(s.ids.known) == maxSessionIDs {
		l.drop(s, s.ids.known[1])
		s.ids.known = slices.Delete(s.ids.known, 1, 2)
	}
	s.ids.known = append(s.ids.known, id)
}

func (l *connectionIDs) drop(s *session, id uint32) {
	if l.byID[id] == s {
		delete(l.byID, id)
	}
}

// forget removes a session that has ended.
func (l *connectionIDs) forget(s *session) {
	s.mu.Lock()
	failed := s.ending != nil && s.ending.kind != endRefused && (s.ending.kind != endClosed || s.ending.failure.Code != 0)
	s.mu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, id := range s.ids.known {
		l.drop(s, id)
	}
	if s.port.rw && (failed || time.Since(s.accepted) >= minReservedAge) {
		l.ended = append(l.ended, s.ids.known...)
		l.ended = l.ended[max(0, len(l.ended)-maxEndedIDs):]
	}
}

func (l *connectionIDs) find(id uint32) *session {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.byID[id]
}

// of returns the current and former connection IDs of a session.
func (l *connectionIDs) of(s *session) []uint32 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(s.ids.known)
}
