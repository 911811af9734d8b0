package resolver

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/phxsql/phxsql/internal/platform/retry"
)

var (
	first  = netip.MustParseAddr("192.0.2.1")
	second = netip.MustParseAddr("192.0.2.2")
)

// nameServer answers every name with one address, or times out after five seconds if it has none.
type nameServer struct {
	answer  atomic.Pointer[netip.Addr]
	lookups atomic.Int64
}

func (s *nameServer) lookUp(ctx context.Context, host string) ([]netip.Addr, error) {
	s.lookups.Add(1)
	if ip := s.answer.Load(); ip != nil {
		return []netip.Addr{*ip}, nil
	}
	_ = retry.Sleep(ctx, 5*time.Second)
	return nil, &net.DNSError{Name: host, IsTimeout: true}
}

// expect checks the addresses of db1, and that no time passes while they are found.
func expect(t *testing.T, r *Resolver, want ...netip.Addr) {
	t.Helper()
	began := time.Now()
	got, err := r.Addresses(t.Context(), "db1")
	if !slices.Equal(got, want) || time.Since(began) > 0 {
		t.Fatalf("got %v (%v) after %v, want %v", got, err, time.Since(began), want)
	}
}

// lookUpAgain lets the answer expire, and waits for the next lookup.
func lookUpAgain(t *testing.T, r *Resolver) {
	_ = retry.Sleep(t.Context(), answerLifetime)
	_, _ = r.Known("db1")
	r.await(t.Context(), "db1")
	synctest.Wait()
}

// The proxy recognizes a failed lookup by the type of its error.
func TestFailedLookupIsADNSError(t *testing.T) {
	for _, cause := range []*net.DNSError{{IsNotFound: true}, {IsTimeout: true}, {Err: "read udp: connection refused"}} {
		r := New(Options{Lookup: func(context.Context, string) ([]netip.Addr, error) { return nil, cause }})
		_, err := r.Addresses(t.Context(), "db1")
		if dns, _ := errors.AsType[*net.DNSError](err); dns != cause || strings.Contains(err.Error(), "udp") {
			t.Errorf("%+v is reported as %#v", *cause, err)
		}
	}
}

func TestAddressesSurviveAnOutageAndARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var server nameServer
		server.answer.Store(&first)
		o := Options{Dir: t.TempDir(), Lookup: server.lookUp}
		r := New(o)
		go r.Run(t.Context())
		for range 1000 {
			expect(t, r, first)
		}
		if n := server.lookups.Load(); n != 1 {
			t.Errorf("%d lookups", n)
		}
		r.Hold("db1", first)()
		server.answer.Store(nil)
		lookUpAgain(t, r)
		expect(t, r, first)
		if r.Failure("db1").Err == nil {
			t.Error("the failure is not reported")
		}

		r = New(o)
		expect(t, r, first)
		if at, _ := Saved(o.Dir, "db1:3308"); at.String() != "192.0.2.1:3308" {
			t.Errorf("saved address %v", at)
		}
		r.await(t.Context(), "db1")
		server.answer.Store(&first)
		lookUpAgain(t, r)
		if err := r.Failure("db1").Err; err != nil {
			t.Errorf("still reported: %v", err)
		}
	})
}

func TestChangedAddressIsFollowed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var server nameServer
		server.answer.Store(&first)
		r := New(Options{Lookup: server.lookUp})
		expect(t, r, first)
		release := r.Hold("db1", first)
		server.answer.Store(&second)
		lookUpAgain(t, r)
		expect(t, r, first, second) // the open connection outweighs the name server
		release()
		expect(t, r, second, first)
		r.Forget("db1", first)
		expect(t, r, second)
	})
}

func TestUnusedNamesAreDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		r := New(Options{Dir: dir})
		go r.Run(t.Context())
		r.Hold("former", first)()
		r.Hold("connected", second)
		_ = retry.Sleep(t.Context(), 2*unusedLifetime)
		synctest.Wait()
		_, former := Saved(dir, "former:1")
		if _, connected := Saved(dir, "connected:1"); former || !connected {
			t.Errorf("former: %v, connected: %v", former, connected)
		}
	})
}

func TestUnusableFileIsIgnored(t *testing.T) {
	for _, text := range []string{"{", `{"format":2,"hosts":{"db1":{"reached":"192.0.2.1"}}}`, `{"format":1,"hosts":{"db1":{"reached":"x"}}}`} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, FileName), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		r := New(Options{Dir: dir, Lookup: func(context.Context, string) ([]netip.Addr, error) { return []netip.Addr{second}, nil }})
		if got, err := r.Addresses(t.Context(), "db1"); !slices.Equal(got, []netip.Addr{second}) {
			t.Errorf("%s: %v, %v", text, got, err)
		}
	}
}

func TestNodeListensAndDialsWithoutItsNameServer(t *testing.T) {
	o := Options{Dir: t.TempDir(), Lookup: func(context.Context, string) ([]netip.Addr, error) {
		return []netip.Addr{netip.MustParseAddr("127.0.0.1")}, nil
	}}
	r := New(o)
	r.Local(t.Context(), "db1:0")
	if err := r.save(); err != nil {
		t.Fatal(err)
	}
	o.Lookup = func(context.Context, string) ([]netip.Addr, error) { return nil, errors.New("down") }
	r = New(o)
	addr := r.Local(t.Context(), "db1:0")
	if addr != "127.0.0.1:0" || SavedLocal(o.Dir, "db1:0") != addr {
		t.Fatalf("listen address %s", addr)
	}
	l, err := net.Listen("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	_, port, _ := net.SplitHostPort(l.Addr().String())
	c, err := r.DialContext(t.Context(), "tcp", "db1:"+port)
	if err != nil {
		t.Fatal(err)
	}
	_ = c.Close()
	_, err = r.DialContext(t.Context(), "tcp", "db2:"+port)
	if op, ok := errors.AsType[*net.OpError](err); !ok || op.Op != "dial" {
		t.Errorf("unknown name: %v", err)
	}
}
