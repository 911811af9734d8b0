package debian

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/phxsql/phxsql/internal/platform/retry"
)

const contents = "0123456789abcdefghij"

var library = Package{Name: "libc++", Path: "pool/libc++.deb", Size: int64(len(contents)), SHA256: fmt.Sprintf("%x", sha256.Sum256([]byte(contents)))}

// pipeListener connects an HTTP server in memory, so that a test can use simulated time.
type pipeListener chan net.Conn

func (l pipeListener) Accept() (net.Conn, error) {
	if conn, ok := <-l; ok {
		return conn, nil
	}
	return nil, net.ErrClosed
}

func (l pipeListener) Close() error {
	close(l)
	return nil
}

func (pipeListener) Addr() net.Addr { return &net.TCPAddr{} }

func (l pipeListener) dial(context.Context, string, string) (net.Conn, error) {
	client, server := net.Pipe()
	l <- server
	return client, nil
}

// script holds the responses to consecutive requests. The last one is repeated.
type script []http.HandlerFunc

func (s script) start(t *testing.T) (*Mirror, Store) {
	t.Helper()
	var requests atomic.Int32
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s[min(int(requests.Add(1)), len(s))-1](w, r)
	})}
	listener := make(pipeListener)
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(func() { _ = server.Close() })
	m, err := NewMirror("http://mirror.invalid/debian/")
	if err != nil {
		t.Fatal(err)
	}
	m.client = &http.Client{Transport: &http.Transport{DialContext: listener.dial, DisableKeepAlives: true}}
	return m, Store{Dir: t.TempDir(), Printf: t.Logf}
}

func serve(w http.ResponseWriter, r *http.Request) {
	http.ServeContent(w, r, "", time.Time{}, strings.NewReader(contents))
}

func send(text string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, text) }
}

func status(code int, retryAfter string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Retry-After", retryAfter)
		w.WriteHeader(code)
	}
}

// oneByte ends each response after the first requested byte.
func oneByte(w http.ResponseWriter, r *http.Request) {
	offset := 0
	_, _ = fmt.Sscanf(r.Header.Get("Range"), "bytes=%d-", &offset)
	w.Header().Set("Content-Length", fmt.Sprint(len(contents)-offset))
	w.WriteHeader(http.StatusPartialContent)
	_, _ = w.Write([]byte{contents[offset]})
}

func slow(pause time.Duration) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		for i := range contents {
			_, _ = w.Write([]byte{contents[i]})
			_ = http.NewResponseController(w).Flush()
			_ = retry.Sleep(r.Context(), pause)
		}
	}
}

func TestMirrorFaults(t *testing.T) {
	corrupt := send(strings.ToUpper(contents))
	hangUp := func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }
	for name, c := range map[string]struct {
		script  script
		seconds float64 // of simulated time
		refusal string
	}{
		"redirect":        {script{oneByte, http.RedirectHandler("/file", http.StatusFound).ServeHTTP, oneByte}, 19, ""},
		"slow":            {script{slow(50 * time.Second)}, 950, ""},
		"stalled":         {script{slow(time.Hour), serve}, 61, ""},
		"no ranges":       {script{oneByte, send(contents)}, 1, ""},
		"limited":         {script{status(429, "90"), status(503, "0"), hangUp, serve}, 96, ""},
		"limited to date": {script{status(429, "Sat, 01 Jan 2000 00:02:00 GMT"), serve}, 120, ""},
		"corrupt once":    {script{corrupt, serve}, 0, ""},
		"corrupt":         {script{corrupt}, 0, "checksum"},
		"login page":      {script{send("<html>")}, 0, "web page"},
		"other file":      {script{send("abcdef")}, 0, "6 bytes"},
		"proxy login":     {script{status(407, "")}, 0, "login"},
		"missing":         {script{status(404, "")}, 0, "404"},
		"always limited":  {script{status(429, "")}, 243, "429"},
		"limited for day": {script{status(429, "86400")}, 0, "24h"},
		"unreachable":     {script{hangUp}, 1, "EOF"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m, s := c.script.start(t)
				start := time.Now()
				err := m.Download(t.Context(), s, []Package{library})
				if (err == nil) != (c.refusal == "") || !strings.Contains(fmt.Sprint(err), c.refusal) || time.Since(start).Seconds() != c.seconds {
					t.Errorf("after %v: %v", time.Since(start), err)
				}
				if got, _ := os.ReadFile(s.File(library)); (string(got) == contents) != (err == nil) {
					t.Errorf("the file has %q", got)
				}
			})
		})
	}
}

func TestSnapshotResumesInterruptedDownload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, s := script{slow(2 * time.Second), func(w http.ResponseWriter, r *http.Request) {
			if r.RequestURI != "/debian/20000101T120005Z/pool/libc%2B%2B.deb" || r.Header.Get("Range") != "bytes=3-" {
				t.Errorf("the request is %s with %v", r.RequestURI, r.Header)
			}
			serve(w, r)
		}}.start(t)
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		if err := m.Download(ctx, s, []Package{library}); !errors.Is(err, context.DeadlineExceeded) {
			t.Fatal(err)
		}
		if err := m.Snapshot(List{Date: time.Now()}).Download(t.Context(), s, []Package{library}); err != nil {
			t.Error(err)
		}
	})
}

func TestFullDiskIsNotRetried(t *testing.T) {
	m, s := script{serve, status(404, "")}.start(t)
	if err := os.Symlink("/dev/full", s.File(library)); err != nil {
		t.Fatal(err)
	}
	if err := m.Download(t.Context(), s, []Package{library}); !errors.As(err, new(StoreError)) {
		t.Error(err)
	}
}

func TestMalformedProxyIsNotBypassed(t *testing.T) {
	t.Setenv("HTTP_PROXY", "http://user:secret%x@127.0.0.1:1")
	m, s := script{serve}.start(t)
	if text := fmt.Sprint(m.Download(t.Context(), s, []Package{library})); !strings.Contains(text, "HTTP_PROXY") || strings.Contains(text, "secret") {
		t.Error(text)
	}
}
