package proxy

import (
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"
	"github.com/phxsql/phxsql/internal/platform/pki"
)

// recordingRelay passes connections on to a port, and keeps their bytes.
type recordingRelay struct {
	addr string
	mu   sync.Mutex
	seen []byte
}

func startRecordingRelay(t *testing.T, target string) *recordingRelay {
	ln := listen(t, "tcp", "127.0.0.1:0")
	r := &recordingRelay{addr: ln.Addr().String()}
	pass := func(to, from net.Conn) {
		_, _ = io.Copy(to, io.TeeReader(from, r))
		_ = to.Close()
	}
	go func() {
		for {
			from, err := ln.Accept()
			if err != nil {
				return
			}
			to, err := net.Dial("tcp", target)
			if err != nil {
				_ = from.Close()
				continue
			}
			go pass(to, from)
			go pass(from, to)
		}
	}()
	return r
}

func (r *recordingRelay) Write(b []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.seen = append(r.seen, b...)
	return len(b), nil
}

func (r *recordingRelay) saw(text string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return bytes.Contains(r.seen, []byte(text))
}

// A member of the previous release would take the TLS for the client's own, so it gets none.
func TestClientWithoutTLSIsEncryptedBetweenMembers(t *testing.T) {
	for _, previousRelease := range []bool{false, true} {
		master, other, s := tlsNodes(t, func(o *Options) { o.PredatesEncryption = func(string) bool { return previousRelease } })
		rw, ro := startRecordingRelay(t, master.rw), startRecordingRelay(t, master.ro)
		other.SetRoute(Remote(rw.addr))
		other.ForwardReads(ro.addr)
		for port, relay := range map[string]*recordingRelay{other.rw: rw, other.ro: ro} {
			for _, user := range []string{"sha2", "old", "blank"} {
				s.flushAuthCache(t)
				var got string
				if err := openDB(t, port, user, nil).QueryRow("SELECT REVERSE('drawer')").Scan(&got); err != nil || got != "reward" {
					t.Errorf("%s: %q, %v", user, got, err)
				}
			}
			for _, text := range []string{"drawer", "reward", "blank"} {
				if relay.saw(text) != previousRelease {
					t.Errorf("%q crossed in plain text: %v, with a member of the previous release: %v", text, relay.saw(text), previousRelease)
				}
			}
		}
	}
}

func TestEncryptionBetweenMembersIsNotTheClientsTLS(t *testing.T) {
	master, other, _ := tlsNodes(t)
	other.ForwardReads(master.ro)
	requireRefused := func(user string, code uint16) {
		t.Helper()
		for _, port := range []string{other.rw, other.ro} {
			selectOne(t, port, user, withTLS)
			err := openDB(t, port, user, nil).Ping()
			if refusal, ok := errors.AsType[*mysql.MySQLError](err); !ok || refusal.Number != code {
				t.Errorf("%s without TLS: %v, want error %d", user, err, code)
			}
		}
	}
	requireRefused("tls", 1045)
	master.SetRequireTLS(true) // the other member has not applied the setting yet
	requireRefused("sha2", 3159)
}

func TestEncryptionBetweenMembersIsResumed(t *testing.T) {
	t.Run("client without TLS", func(t *testing.T) { testResumption(t, nil) })
	t.Run("client with TLS", func(t *testing.T) { testResumption(t, withTLS) })
}

func testResumption(t *testing.T, change func(*mysql.Config)) {
	_, other, _ := tlsNodes(t)
	resumed := 0
	for range 3 { // a new minute begins with a full handshake
		if err := openDB(t, other.rw, "sha2", change).Ping(); err != nil {
			t.Fatal(err)
		}
	}
	for _, s := range other.Proxy.rw.all() {
		s.mu.Lock()
		state := s.server.(tlsConn).ConnectionState()
		s.mu.Unlock()
		if state.Version != tls.VersionTLS13 {
			t.Errorf("TLS version %#x", state.Version)
		}
		if state.DidResume {
			resumed++
		}
	}
	if resumed == 0 {
		t.Error("each connection had a full handshake")
	}
}

func TestEncryptionBetweenMembersDependsOnSecretButNotOnClocks(t *testing.T) {
	s := realMysqld(t)
	after := func(years int) func() time.Time { return func() time.Time { return time.Now().AddDate(years, 0, 0) } }
	for name, c := range map[string]struct {
		master pki.Options
		works  bool
	}{
		"clock is ahead":  {pki.Options{Derive: derive, Now: after(30)}, true},
		"clock is behind": {pki.Options{Derive: derive, Now: after(-30)}, true},
		"other secret":    {pki.Options{Derive: func(label string) []byte { return derive("other " + label) }}, false},
	} {
		c.master.Cluster = "test"
		ports, err := pki.New(c.master)
		if err != nil {
			t.Fatal(err)
		}
		master, _ := masterNode(t, func(o *Options) { o.TLS = ports })
		other := startNode(t, testOptions(s.socket))
		other.SetRoute(Remote(master.rw))
		for range 2 { // the second handshake can be a resumption
			if err := openDB(t, other.rw, "sha2", nil).Ping(); (err == nil) != c.works {
				t.Errorf("%s: %v", name, err)
			}
		}
	}
}
