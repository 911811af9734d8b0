package proxy

import (
	"context"
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"maps"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/coalesce"
	"github.com/phxsql/phxsql/internal/platform/socket"
)

// A detached session has no connection to a server, so a new client could take its place under a
// connection limit. The master therefore asks all members for their detached sessions, until there are none,
// and counts them toward the limits for new clients.

const (
	// reservationInterval is the pause between two polls of the members. Each reservation adds
	// reservationCost to it.
	reservationInterval = 200 * time.Millisecond
	reservationCost     = 100 * time.Microsecond
	// departureTime is how long a session that is about to detach may be missing from its member's report.
	departureTime = 2 * time.Second
)

// Detached lists the detached sessions of a member by user name. Each number is the hash of a ClientKey.
type Detached map[string][]uint64

// hash must be the same on all members.
func (k ClientKey) hash() uint64 {
	ip := k.Addr.Addr().As16()
	b := binary.BigEndian.AppendUint64(ip[:], k.Via)
	b = binary.BigEndian.AppendUint16(b, k.Addr.Port())
	h := fnv.New64a()
	_, _ = h.Write(binary.BigEndian.AppendUint16(b, k.AcceptedOn)) // never fails
	return h.Sum64()
}

// Detached returns the sessions of this node's clients that need a place on the master.
func (p *Proxy) Detached() Detached {
	all := Detached{}
	for _, c := range p.DetachedClients() {
		all[c.User] = append(all[c.User], c.Key().hash())
	}
	return all
}

type reservation struct {
	user  string
	until time.Time // a poll that begins later removes the reservation, unless a member reports it
}

// reservations holds the places of detached sessions on the local server.
type reservations struct {
	limits coalesce.Queries[string, int] // shares concurrent calls of Options.UserSessions

	mu     sync.Mutex
	places map[uint64]reservation
	watch  *reservationWatch // the latest one
}

// reservationWatch is a series of polls.
type reservationWatch struct {
	version uint64 // of the route
	began   time.Time
	polled  chan struct{} // closed after the first poll
	ended   bool
}

// awaitReservations precedes each connection of the read-write port to the local server. After a change of
// the route, it waits briefly for the members' reports.
func (p *Proxy) awaitReservations(version uint64) {
	r := &p.reservations
	r.mu.Lock()
	if r.watch == nil || r.watch.version < version {
		p.watchReservations(version)
	}
	w := r.watch
	r.mu.Unlock()
	if time.Since(w.began) < heldIDsTimeout {
		p.rw.ids.heldBefore(p, version) // share the wait for a member that does not respond
		await(w.polled, p.done, heldIDsTimeout-time.Since(w.began))
	}
}

// reserve keeps the place of a session that is about to leave the local server while new clients are admitted.
func (p *Proxy) reserve(c Client) {
	r := &p.reservations
	r.add(Detached{c.User: {c.Key().hash()}}, time.Now().Add(departureTime))
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.watch != nil && r.watch.ended {
		p.watchReservations(r.watch.version)
	}
}

// watchReservations polls the members until no session is detached, this node is not the master, or
// another watch has begun. The caller holds the mu of the reservations.
func (p *Proxy) watchReservations(version uint64) {
	w := &reservationWatch{version: version, began: time.Now(), polled: make(chan struct{})}
	p.reservations.watch = w
	go func() {
		pause, again := p.pollReservations(w)
		close(w.polled)
		for again && await(nil, p.done, pause) {
			pause, again = p.pollReservations(w)
		}
	}()
}

func (p *Proxy) pollReservations(w *reservationWatch) (pause time.Duration, again bool) {
	r := &p.reservations
	began := time.Now()
	master := p.opt.Gate()
	r.add(p.Detached(), began)
	if master && p.opt.Members != nil {
		ctx, cancel := context.WithTimeout(context.Background(), inspectTimeout)
		defer cancel()
		p.opt.Members.Detached(ctx, func(d Detached) { r.add(d, began) })
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.watch != w {
		if r.watch.ended { // no poll would remove what this one has added
			p.watchReservations(r.watch.version)
		}
		return 0, false
	}
	maps.DeleteFunc(r.places, func(_ uint64, x reservation) bool { return !master || x.until.Before(began) })
	w.ended = len(r.places) == 0 && time.Since(w.began) > departureTime
	return reservationInterval + time.Duration(len(r.places))*reservationCost, !w.ended
}

// firstPoll returns a channel that is closed when all members have reported once, or nil if they have.
func (r *reservations) firstPoll() <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.watch == nil {
		return nil
	}
	select {
	case <-r.watch.polled:
		return nil
	default:
		return r.watch.polled
	}
}

func (r *reservations) add(d Detached, until time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.places == nil {
		r.places = map[uint64]reservation{}
	}
	for user, keys := range d {
		for _, key := range keys {
			if until.After(r.places[key].until) {
				r.places[key] = reservation{user, until}
			}
		}
	}
}

// reservations returns the number of reserved places, and whether the session is entitled to one.
func (s *session) reservations() (n int, entitled bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := &s.port.proxy.reservations
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.places) > 0 {
		_, entitled = r.places[s.describeClient().Key().hash()]
	}
	return len(r.places), entitled || s.migration.stage == detached
}

// occupancy counts the sessions of the selected users on the local server, and their reserved places that
// are vacant.
func (p *Proxy) occupancy(selected func(user string) bool) (present, vacant int) {
	r := &p.reservations
	r.mu.Lock()
	places := maps.Clone(r.places)
	r.mu.Unlock()
	maps.DeleteFunc(places, func(_ uint64, x reservation) bool { return !selected(x.user) })
	for _, c := range p.Clients() {
		if selected(c.User) {
			present++
			delete(places, c.Key().hash())
		}
	}
	return present, len(places)
}

// reservedSessions returns how many places under the server's limit the session must leave to others. The
// number is exact only near the limit.
func (s *session) reservedSessions(limit int) (n int, entitled bool) {
	p := s.port.proxy
	n, entitled = s.reservations()
	switch {
	case entitled:
		return 0, true
	case n == 0 || int(p.served.Load())+n < limit:
		return n, false
	}
	_, vacant := p.occupancy(func(string) bool { return true })
	return vacant, false
}

// checkUserLimit returns MySQL's error if a login would take the place of a detached session of its user.
func (s *session) checkUserLimit(user string) *wire.Error {
	p := s.port.proxy
	s.mu.Lock()
	local := s.target.Kind == RouteLocal
	s.mu.Unlock()
	polled := p.reservations.firstPoll()
	if n, entitled := s.reservations(); (n == 0 && polled == nil) || entitled || !local || p.opt.UserSessions == nil {
		return nil
	}
	socket.HandOff(s.socket)
	limit := p.userLimit(user)
	if limit == 0 {
		return nil
	}
	if polled != nil {
		await(polled, s.done, spareLookupTimeout)
	}
	present, vacant := p.occupancy(func(name string) bool { return name == user })
	if _, entitled := s.reservations(); entitled || present+vacant <= limit {
		return nil
	}
	return &wire.Error{Code: wire.CodeUserLimit, State: stateInvalid,
		Message: fmt.Sprintf("User '%s' has exceeded the 'max_user_connections' resource (current value: %d)", user, limit)}
}

// userLimit returns the result of Options.UserSessions.
func (p *Proxy) userLimit(user string) int {
	return p.reservations.limits.Get(user, func() int {
		ctx, cancel := context.WithTimeout(context.Background(), spareLookupTimeout)
		defer cancel()
		return p.opt.UserSessions(ctx, user)
	})
}
