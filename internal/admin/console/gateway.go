package console

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/apiserver"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/problem"
)

const (
	// linkLifetime is how long an unused sign-in link is valid.
	linkLifetime = time.Hour
	signInPath   = api.ConsolePath + "session"
)

// Gateway serves the console over plain HTTP on a loopback address, so no certificate is needed.
// Its sign-in link contains a single-use code. The browser exchanges that code for a bearer token
// (Gateway.key), which is valid until the Gateway stops.
type Gateway struct {
	listener net.Listener
	members  *members
	key      string

	link    string
	expires time.Time

	mu   sync.Mutex
	code string // the sign-in code; empty once it has been used
}

// Listen returns a Gateway that forwards requests to the cluster through client. If port is 0, a
// free port is selected.
func Listen(port int, client *api.Client) (*Gateway, error) {
	l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port))
	if err != nil {
		return nil, fmt.Errorf("listen for the console: %w", err)
	}
	g := &Gateway{listener: l, members: &members{client: client, addrs: api.Addresses(client)},
		key: rand.Text(), code: rand.Text(), expires: time.Now().Add(linkLifetime)}
	g.link = "http://" + l.Addr().String() + api.ConsolePath + "#code=" + g.code
	return g, nil
}

// Link returns the single-use sign-in link. The sign-in code is in the URL fragment, which browsers
// do not send to servers.
func (g *Gateway) Link() string { return g.link }

// Serve answers requests until ctx ends.
func (g *Gateway) Serve(ctx context.Context) error {
	mux := http.NewServeMux()
	mux.Handle("GET /{$}", http.RedirectHandler(api.ConsolePath, http.StatusFound))
	mux.Handle("GET "+api.ConsolePath, Files())
	mux.HandleFunc("POST "+signInPath, g.signIn)
	for _, route := range api.Routes() {
		if route.Console {
			mux.HandleFunc(route.Pattern(), g.forward)
		}
	}
	s := &http.Server{Handler: sameSite(mux), ReadHeaderTimeout: 10 * time.Second, IdleTimeout: 2 * time.Minute, MaxHeaderBytes: 64 << 10}
	defer context.AfterFunc(ctx, func() { _ = s.Close() })()
	if err := s.Serve(g.listener); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serve the console: %w", err)
	}
	return nil
}

// sameSite protects the gateway from other websites that are open in the browser. It rejects
// cross-origin requests that change state. It also rejects requests whose Host header is not a
// loopback address or localhost, which prevents DNS rebinding attacks.
func sameSite(next http.Handler) http.Handler {
	return http.NewCrossOriginProtection().Handler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		host, _, err := net.SplitHostPort(r.Host)
		if err != nil || (host != "localhost" && !net.ParseIP(host).IsLoopback()) {
			http.Error(w, "open the console at 127.0.0.1 or localhost", http.StatusForbidden)
			return
		}
		r.Body = http.MaxBytesReader(w, r.Body, api.MaxBody)
		next.ServeHTTP(w, r)
	}))
}

func hasBearer(r *http.Request, secret string) bool {
	given, _ := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer ")
	return secret != "" && subtle.ConstantTimeCompare([]byte(given), []byte(secret)) == 1
}

func errSignIn(reason string) error {
	return api.Unauthenticated("link_required", reason, "run 'phxsql console' for a new link")
}

func (g *Gateway) signIn(w http.ResponseWriter, r *http.Request) {
	g.mu.Lock()
	valid := hasBearer(r, g.code) && time.Now().Before(g.expires)
	if valid {
		g.code = ""
	}
	g.mu.Unlock()
	if !valid {
		apiserver.WriteError(w, r, errSignIn("this link has been used or has expired"))
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(map[string]string{"key": g.key}) // the browser may have disconnected
}

func (g *Gateway) forward(w http.ResponseWriter, r *http.Request) {
	if !hasBearer(r, g.key) {
		apiserver.WriteError(w, r, errSignIn("this browser is not signed in"))
		return
	}
	var body any
	if r.Method == http.MethodPost {
		b, err := io.ReadAll(r.Body)
		body = json.RawMessage(b)
		if err != nil || !json.Valid(b) {
			apiserver.WriteError(w, r, api.BadRequest("bad_request", "the request is not JSON of at most 1 MiB", ""))
			return
		}
	}
	resp, err := g.members.send(r, body)
	if err != nil {
		apiserver.WriteError(w, r, api.Unavailable(problem.Unreachable, err.Error(), hint.Of(err)))
		return
	}
	defer resp.Body.Close()
	w.Header().Set("Content-Type", resp.Header.Get("Content-Type"))
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.WriteHeader(resp.StatusCode)
	if _, err := io.Copy(flushWriter{w}, resp.Body); err != nil {
		panic(http.ErrAbortHandler) // the browser must not treat a truncated response as complete
	}
}

// flushWriter flushes after each write, so that search results reach the browser as they arrive.
type flushWriter struct{ w http.ResponseWriter }

func (f flushWriter) Write(b []byte) (int, error) {
	n, err := f.w.Write(b)
	return n, errors.Join(err, http.NewResponseController(f.w).Flush())
}
