// Package resolver finds the IP addresses of the members' host names without making a connection
// wait for a name server.
//
// For each name, a Resolver keeps the last successful answer, and the address at which the member
// was last authenticated. Lookups run in the background, and a failed lookup erases nothing. Both
// kinds of addresses are only candidates, because they can have passed to another machine: the
// caller must authenticate whatever it connects to.
package resolver

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/platform/notify"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

const (
	// answerLifetime is the time after which the use of a name starts another lookup.
	answerLifetime = 4 * time.Second
	// refreshAfter is the shortest pause between two lookups of a name.
	refreshAfter = 500 * time.Millisecond
	// lookupTimeout leaves time for the system's resolver to wait for several silent name servers.
	lookupTimeout = time.Minute
)

// ErrPending means that the first lookup of a name has not finished.
var ErrPending = errors.New("the name server has not responded yet")

// Options configures a Resolver. All fields are optional.
type Options struct {
	// Dir is the data directory in which the addresses survive a restart; see Resolver.Run.
	Dir string
	// Lookup replaces the system's resolver.
	Lookup func(ctx context.Context, host string) ([]netip.Addr, error)
	Logger *slog.Logger
}

// Resolver remembers the addresses of host names. Its methods also accept an IP address as a host,
// which then is its own only address. It is safe for concurrent use.
type Resolver struct {
	o       Options
	changed notify.Wakeup // the file must be written

	mu    sync.Mutex
	names map[string]*name
}

// name is the state of one host name.
type name struct {
	record
	held    map[netip.Addr]int // number of open authenticated connections, by address
	used    time.Time
	looked  time.Time     // when the last lookup ended
	running chan struct{} // closed when the running lookup ends; nil if none runs
	failure Failure
}

// Failure describes consecutive failed lookups of a name.
type Failure struct {
	Err    error         // nil if the last lookup has succeeded
	Lasted time.Duration // from the end of the first failed lookup to the end of the last one
	since  time.Time
}

// New returns a Resolver with the addresses that are saved in Options.Dir.
func New(o Options) *Resolver {
	if o.Lookup == nil {
		o.Lookup = func(ctx context.Context, host string) ([]netip.Addr, error) {
			return net.DefaultResolver.LookupNetIP(ctx, "ip", host)
		}
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	r := &Resolver{o: o, changed: notify.NewWakeup(), names: map[string]*name{}}
	records, err := load(o.Dir)
	if err != nil {
		o.Logger.Warn("remembered addresses ignored", telemetry.KeyError, err)
	}
	for host, saved := range records {
		r.use(host).record = saved
	}
	return r
}

// use returns the state of a name. The caller holds mu.
func (r *Resolver) use(host string) *name {
	n := r.names[host]
	if n == nil {
		n = &name{held: map[netip.Addr]int{}}
		r.names[host] = n
	}
	n.used = time.Now()
	return n
}

// literal returns the address that a host denotes without a lookup. As in package net, the empty
// host is this machine.
func literal(host string) (netip.Addr, bool) {
	if host == "" {
		return netip.IPv4Unspecified(), true
	}
	ip, err := netip.ParseAddr(host)
	return ip.Unmap(), err == nil
}

// Known returns the addresses of a host, the most promising first. It never waits for a lookup, but
// starts one if the last one is no longer recent. It fails only if no address is known.
func (r *Resolver) Known(host string) ([]netip.Addr, error) {
	if ip, ok := literal(host); ok {
		return []netip.Addr{ip}, nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	n := r.use(host)
	r.refresh(host, n, answerLifetime)
	if list := n.candidates(); len(list) > 0 {
		return list, nil
	}
	if n.failure.Err != nil {
		r.refresh(host, n, refreshAfter)
		return nil, n.failure.Err
	}
	return nil, fmt.Errorf("look up %s: %w", host, ErrPending)
}

// candidates orders the addresses. An address with an open connection is certain. Otherwise the
// name server's answer precedes a remembered address that it does not contain, so that a member
// that has moved is found at once.
func (n *name) candidates() []netip.Addr {
	var list []netip.Addr
	if n.held[n.Reached] > 0 || slices.Contains(n.Answer, n.Reached) {
		list = append(list, n.Reached)
	}
	for _, ip := range append(slices.Clip(n.Answer), n.Reached) {
		if ip.IsValid() && !slices.Contains(list, ip) {
			list = append(list, ip)
		}
	}
	return list
}

// Addresses is like Known, but waits for the first lookup of a name that has no address yet.
func (r *Resolver) Addresses(ctx context.Context, host string) ([]netip.Addr, error) {
	list, err := r.Known(host)
	if !errors.Is(err, ErrPending) {
		return list, err
	}
	r.await(ctx, host)
	return r.Known(host)
}

// await waits until no lookup of a name runs, or ctx ends.
func (r *Resolver) await(ctx context.Context, host string) {
	r.mu.Lock()
	running := r.use(host).running
	r.mu.Unlock()
	if running == nil {
		return
	}
	select {
	case <-running:
	case <-ctx.Done():
	}
}

// Answer returns the addresses of the last successful lookup. It starts no lookup.
func (r *Resolver) Answer(host string) []netip.Addr {
	if ip, ok := literal(host); ok {
		return []netip.Addr{ip}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.use(host).Answer)
}

// Failure reports whether the lookups of a name fail. It starts no lookup.
func (r *Resolver) Failure(host string) Failure {
	r.mu.Lock()
	defer r.mu.Unlock()
	if n := r.names[host]; n != nil {
		return n.failure
	}
	return Failure{}
}

// Refresh starts a lookup, for example because a host's addresses have failed.
func (r *Resolver) Refresh(host string) {
	if _, ok := literal(host); ok {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.refresh(host, r.use(host), refreshAfter)
}

// refresh starts a lookup, unless one runs or has ended within the given time. The caller holds mu.
func (r *Resolver) refresh(host string, n *name, within time.Duration) {
	if n.running == nil && time.Since(n.looked) >= within {
		n.running = make(chan struct{})
		go r.lookUp(host, n)
	}
}

// lookUp performs one lookup, and ends within lookupTimeout.
func (r *Resolver) lookUp(host string, n *name) {
	ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
	defer cancel()
	answer, err := r.o.Lookup(ctx, host)
	if err == nil && len(answer) == 0 {
		err = &net.DNSError{Name: host, Err: "no address", IsNotFound: true}
	}
	r.mu.Lock()
	failed := n.failure.Err != nil
	n.looked = time.Now()
	switch {
	case err == nil:
		n.failure = Failure{}
		r.update(n, record{Answer: normalize(answer), Reached: n.Reached})
	case failed:
		n.failure.Err, n.failure.Lasted = lookupError(host, err), time.Since(n.failure.since)
	default:
		n.failure = Failure{Err: lookupError(host, err), since: n.looked}
	}
	close(n.running)
	n.running = nil
	r.mu.Unlock()
	switch {
	case err != nil && !failed:
		r.o.Logger.Warn("name lookup failed", telemetry.KeyName, host, telemetry.KeyError, err)
	case err == nil && failed:
		r.o.Logger.Info("name lookup succeeded again", telemetry.KeyName, host)
	}
}

// normalize sorts the addresses, so that a rotating answer is no change. IPv4 comes first, as it
// does for a listener on a name.
func normalize(answer []netip.Addr) []netip.Addr {
	list := make([]netip.Addr, len(answer))
	for i, ip := range answer {
		list[i] = ip.Unmap()
	}
	slices.SortFunc(list, netip.Addr.Compare)
	return slices.Compact(list)
}

// lookupFailure is a *net.DNSError with a shorter message.
type lookupFailure struct {
	host, cause string
	dns         *net.DNSError
}

func (f lookupFailure) Error() string { return "look up " + f.host + ": " + f.cause }
func (f lookupFailure) Unwrap() error { return f.dns }

// lookupError states the cause of a failed lookup without the details of its socket.
func lookupError(host string, err error) error {
	dns, ok := errors.AsType[*net.DNSError](err)
	switch {
	case !ok:
		return fmt.Errorf("look up %s: %w", host, err)
	case dns.IsNotFound:
		return lookupFailure{host, "no such host", dns}
	case dns.IsTimeout:
		return lookupFailure{host, "no name server responds", dns}
	}
	return lookupFailure{host, "no name server is reachable or gives a valid answer", dns}
}

// update changes what is remembered of a name. The caller holds mu.
func (r *Resolver) update(n *name, to record) {
	if n.Reached != to.Reached || !slices.Equal(n.Answer, to.Answer) {
		n.record = to
		r.changed.Send()
	}
}

// Hold records that the host has been authenticated at an address. That address is the first
// candidate until the caller calls release, when the connection has closed.
func (r *Resolver) Hold(host string, ip netip.Addr) (release func()) {
	if _, ok := literal(host); ok {
		return func() {}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	n := r.use(host)
	n.held[ip]++
	r.update(n, record{Answer: n.Answer, Reached: ip})
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		if n.held[ip]--; n.held[ip] == 0 {
			delete(n.held, ip)
		}
	}
}

// Forget drops a remembered address at which another machine has responded. The address remains a
// candidate if the name server's answer contains it.
func (r *Resolver) Forget(host string, ip netip.Addr) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if n := r.names[host]; n != nil && n.Reached == ip && n.held[ip] == 0 {
		r.update(n, record{Answer: n.Answer})
	}
}
