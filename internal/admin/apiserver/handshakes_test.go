package apiserver

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/platform/identity"
)

// lockedBuffer is a buffer that is safe for concurrent use.
type lockedBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *lockedBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *lockedBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

// A client must refuse to send its token to a node of another cluster, and must return an error
// with a hint. The node logs only one warning, however often the client retries.
func TestHandshakeWithOtherClusterIsLoggedOnce(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var out lockedBuffer
	cred := credentials(t, "a", 1)
	s := newServer(&fakeNode{}, Options{Logger: slog.New(slog.NewTextHandler(&out, nil)), TLS: func() *tls.Config { return api.ServerTLS(cred) }})
	done := make(chan error, 1)
	go func() { done <- s.Serve(t.Context(), l) }()
	t.Cleanup(func() { <-done })

	other, err := identity.NewSecret([]byte(strings.Repeat("b", 40)))
	if err != nil {
		t.Fatal(err)
	}
	token := identity.Token{Maker: 1, Secret: "s", Authority: other.AuthorityKey()}
	for range 3 {
		_, err = api.Join.Call(t.Context(), api.NewClient([]string{l.Addr().String()}, token.ClientConfig()), api.RedeemRequest{Token: token.String()})
		if e := api.ToError(err); e.Name != "other_cluster" || !strings.Contains(e.Reason, "token's cluster") || !strings.Contains(e.Hint, "--seed") {
			t.Errorf("the client got %+v", e.Problem)
		}
	}
	limit := time.After(30 * time.Second)
	for !strings.Contains(out.String(), "secret or token of another cluster") {
		select {
		case <-limit:
			t.Fatalf("the node logged no warning: %s", out.String())
		case <-time.After(time.Millisecond):
		}
	}
	if n := strings.Count(out.String(), "connection refused"); n != 1 {
		t.Errorf("the node logged the warning %d times:\n%s", n, out.String())
	}
}

func TestOnlyCertificateErrorsInHandshakesCauseWarnings(t *testing.T) {
	for text, want := range map[string]string{
		"http: TLS handshake error from 10.0.0.1:5: EOF":                                                   "",
		"http: TLS handshake error from 10.0.0.1:5: remote error: tls: bad certificate":                    "another cluster",
		"http: TLS handshake error from [::1]:5: tls: failed to verify certificate: x509: ... has expired": "clocks",
		"http: panic serving 10.0.0.1:5: certificate":                                                      "",
		"http: TLS handshake error from 10.0.0.1:5: remote error: tls: unknown certificate":                "",
		"certificate": "",
	} {
		var out lockedBuffer
		h := &handshakeLog{log: slog.New(slog.NewTextHandler(&out, nil))}
		fmt.Fprint(h, text+"\n")
		if got := out.String(); (want == "" && got != "") || !strings.Contains(got, want) {
			t.Errorf("%s: %s", text, got)
		}
	}
	h := &handshakeLog{}
	now := time.Now()
	for i := range 10 * handshakeClients {
		if !h.shouldWarn(fmt.Sprintf("10.0.%d.%d:1", i/256, i%256), now) || len(h.lastWarned) > handshakeClients {
			t.Fatalf("client %d: %d are remembered", i, len(h.lastWarned))
		}
	}
}

func TestBrowserThatDistrustsCertificateCausesNoWarning(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var out lockedBuffer
	cred := credentials(t, "a", 1)
	log := slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: slog.LevelDebug}))
	s := newServer(&fakeNode{}, Options{Logger: log, TLS: func() *tls.Config { return api.ServerTLS(cred) }})
	done := make(chan error, 1)
	go func() { done <- s.Serve(t.Context(), l) }()
	t.Cleanup(func() { <-done })

	if _, err := tls.Dial("tcp", l.Addr().String(), &tls.Config{NextProtos: []string{"h2", "http/1.1"}}); err == nil {
		t.Fatal("the client trusts the certificate")
	}
	testenv.Eventually(t, "the handshake to be logged", func() bool { return strings.Contains(out.String(), "bad certificate") })
	if strings.Contains(out.String(), "WARN") {
		t.Error(out.String())
	}
}
