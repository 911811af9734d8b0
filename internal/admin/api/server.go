package api

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// The limits of the server.
const (
	maxBody            = 1 << 20          // bytes of a request; more is refused
	statusTimeout      = 5 * time.Second  // GET /v1/status
	initTimeout        = 5 * time.Minute  // POST /v1/init: mysqld starts and the log is created
	switchTimeout      = 2 * time.Minute  // POST /v1/switchover
	tokenTimeout       = 20 * time.Second // POST /v1/tokens and /v1/join: a change is chosen
	maxEventWait       = 60 * time.Second // GET /v1/events?wait=
	streamWriteTimeout = 30 * time.Second // a stream is closed if a write to its client blocks for this long
	shutdownTimeout    = 2 * time.Second  // grace period for in-flight requests when the server stops
)

// ServerOptions configure a Server.
type ServerOptions struct {
	Node    Node
	Events  *telemetry.Events   // may be nil: no events
	Metrics prometheus.Gatherer // further metrics; may be nil
	// OpenMetrics reports whether metrics can be read without authentication; nil allows it.
	OpenMetrics func() bool
	Logger      *slog.Logger
	// Actions receives the action log, one Action per line; may be nil.
	Actions io.Writer
	// Console serves the files of the web console; may be nil.
	Console http.Handler
	// TLS is called once for each Serve; see ServerTLS. If it is nil, the server uses no TLS and
	// refuses all routes that require authentication.
	TLS func() *tls.Config
	// Vouch is called for each request with a certificate. It rejects a certificate that is derived
	// from the cluster secret but whose owner is no longer a member. Nil accepts all.
	Vouch func(*tls.ConnectionState) error
}

// Server serves the admin API of one node.
type Server struct {
	o   ServerOptions
	log *slog.Logger
	mux *http.ServeMux
	// bodyTimeout limits the time to receive a request's body.
	bodyTimeout time.Duration
	// actions queues the records for the action log.
	actions chan *Action
}

// NewServer returns a server that is not serving yet.
func NewServer(o ServerOptions) *Server {
	l := o.Logger
	if l == nil {
		l = slog.New(slog.DiscardHandler)
	}
	s := &Server{o: o, log: l.With(telemetry.KeyComponent, "api"), mux: http.NewServeMux(), bodyTimeout: bodyLimit, actions: make(chan *Action, maxActions)}
	s.routes()
	return s
}

func (s *Server) routes() {
	allow := map[string]string{}
	route := func(method, path string, h http.HandlerFunc) {
		need, known := access[method+" "+path]
		if !known {
			panic("api: no role is defined for " + method + " " + path)
		}
		if also := allow[path]; also != "" {
			allow[path] = also + ", " + method
		} else {
			allow[path] = method
		}
		s.mux.HandleFunc(method+" "+path, s.withActionLog(s.requireAccess(need, h)))
	}

	route("GET", "/healthz", s.health)
	s.balancerRoutes(route)
	probeRoutes(s.o.Node, route)
	s.discoveryRoutes(route)
	gather := prometheus.Gatherers{newStatusMetrics(s.o.Node)}
	if s.o.Metrics != nil {
		gather = append(gather, s.o.Metrics)
	}
	metrics := telemetry.MetricsHandler(gather).ServeHTTP
	protected := s.requireAccess(AccessLook, metrics)
	route("GET", "/metrics", func(w http.ResponseWriter, r *http.Request) {
		if s.o.OpenMetrics == nil || s.o.OpenMetrics() {
			metrics(w, r)
			return
		}
		protected(w, r)
	})
	route("GET", "/v1/status", s.status)
	route("GET", "/v1/events", s.events)
	route("GET", "/v1/why", s.why)
	route("POST", "/v1/audit", s.auditNow)
	route("GET", "/v1/log", s.logDump)
	n := s.o.Node
	route("POST", "/v1/init", post(s, "init requested", initTimeout, n.Init))
	route("POST", "/v1/switchover", post(s, "switchover requested", switchTimeout, func(ctx context.Context, r SwitchoverRequest) (SwitchoverResult, error) {
		start := time.Now()
		err := n.Switchover(ctx, r.To)
		return SwitchoverResult{Took: Seconds(time.Since(start))}, err
	}))
	route("POST", copyPath, s.copyStream)
	route("POST", "/v1/members/add", post(s, "member add requested", switchTimeout, n.AddMember))
	route("POST", "/v1/members/remove", post(s, "member remove requested", switchTimeout, func(ctx context.Context, r RemoveRequest) (MembersResult, error) {
		return n.RemoveMember(ctx, r.Member, r.Force)
	}))
	route("POST", rolePath, post(s, "member role change requested", switchTimeout, func(ctx context.Context, r RoleRequest) (MembersResult, error) {
		return n.ChangeRole(ctx, r.Member, r.Role)
	}))
	s.tokenRoutes(route)
	route("POST", joinPath, s.redeem)
	s.settingsRoutes(route)
	route("POST", restartPath, post(s, "member restart requested", switchTimeout, func(ctx context.Context, r RestartRequest) (RestartResult, error) {
		return RestartResult(r), n.RestartMember(ctx, r.Member)
	}))
	s.pauseRoute(route)
	s.promoteRoute(route)
	s.readOnlyRoute(route)
	s.failbackRoute(route)
	s.accountRoutes(route)
	s.sessionRoutes(route)
	s.backupRoutes(route)
	s.readerRoutes(route)
	s.engineRoutes(route)
	s.findRoutes(route)
	s.undoRoutes(route)
	s.followRoutes(route)
	activityRoutes(s, route)
	consoleRoutes(s, route)
	s.mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		if m, ok := allow[r.URL.Path]; ok {
			w.Header().Set("Allow", m)
			e := BadRequest("wrong_method", fmt.Sprintf("%s takes %s, not %s", r.URL.Path, m, r.Method), "")
			e.Status = http.StatusMethodNotAllowed
			s.fail(w, r, e)
			return
		}
		s.fail(w, r, NotFound("no_such_route", "there is no "+r.URL.Path, "the node may run an older release than this program: compare 'phxsql version'"))
	})
}

// Handler returns the routes, for tests and for mounting in another server.
func (s *Server) Handler() http.Handler { return s.mux }

// Serve serves requests until ctx ends, and then gives in-flight requests a short grace period. It
// closes l. It returns nil after ctx has ended.
func (s *Server) Serve(ctx context.Context, l net.Listener) error {
	hs := &http.Server{
		Handler:           withBodyTimeout(s.mux, s.bodyTimeout),
		ReadHeaderTimeout: 10 * time.Second,
		IdleTimeout:       2 * time.Minute,
		MaxHeaderBytes:    64 << 10,
		ErrorLog:          log.New(&handshakeLog{log: s.log}, "", 0),
		ConnState:         trackRequests,
		BaseContext:       func(net.Listener) context.Context { return ctx },
	}
	l = &sharedListener{Listener: l, held: map[string][]*sharedConn{}}
	if s.o.TLS != nil {
		l = tls.NewListener(l, s.o.TLS())
	}
	stop, recorded := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(recorded)
		s.writeActions(stop)
	}()
	defer func() {
		close(stop)
		select {
		case <-recorded:
		case <-time.After(shutdownTimeout): // the disk hangs
		}
	}()
	done := make(chan error, 1)
	go func() { done <- hs.Serve(l) }()
	select {
	case err := <-done:
		return fmt.Errorf("serve admin api: %w", err)
	case <-ctx.Done():
	}
	grace, cancel := context.WithTimeout(context.WithoutCancel(ctx), shutdownTimeout)
	defer cancel()
	if hs.Shutdown(grace) != nil {
		_ = hs.Close()
	}
	_ = <-done // http.ErrServerClosed
	return nil
}

func (s *Server) status(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), statusTimeout)
	defer cancel()
	st, err := s.o.Node.Status(ctx)
	s.respond(w, r, st, err)
}

// health responds with 200 while this node is in a steady state: blank, witness, follower or
// master.
func (s *Server) health(w http.ResponseWriter, r *http.Request) {
	h := Health{State: s.self(r).State}
	h.OK = h.State == StateBlank || h.State == StateWitness || h.State == StateFollower || h.State == StateMaster
	code := http.StatusOK
	if !h.OK {
		code = http.StatusServiceUnavailable
	}
	writeJSON(w, r, code, h)
}

// self returns this node's own entry in the status. Its state is StateUnknown if the status is not
// available in time.
func (s *Server) self(r *http.Request) MemberStatus {
	ctx, cancel := context.WithTimeout(r.Context(), statusTimeout)
	defer cancel()
	if st, err := s.o.Node.Status(ctx); err == nil {
		for _, m := range st.Members {
			if m.ID == st.Self {
				return m
			}
		}
	}
	return MemberStatus{State: StateUnknown}
}

func (s *Server) respond(w http.ResponseWriter, r *http.Request, v any, err error) {
	if err != nil {
		s.fail(w, r, err)
		return
	}
	writeJSON(w, r, http.StatusOK, v)
}

func (s *Server) fail(w http.ResponseWriter, r *http.Request, err error) {
	e := toError(err)
	s.explainPartition(r, e)
	if a, ok := r.Context().Value(actionKey{}).(*Action); ok {
		a.Problem = e.Name
	}
	if !errors.Is(r.Context().Err(), context.Canceled) {
		s.log.Debug("request refused", telemetry.KeyClient, r.RemoteAddr, telemetry.KeyName, r.URL.Path,
			telemetry.KeyProblem, e.Name, telemetry.KeyReason, e.Reason)
	}
	writeError(w, r, e)
}

// errorBody is the response body of a failed request.
type errorBody struct {
	Error *Error `json:"error"`
}

func writeError(w http.ResponseWriter, r *http.Request, e *Error) {
	writeJSON(w, r, e.Status, errorBody{e})
}

func writeJSON(w http.ResponseWriter, r *http.Request, code int, v any) {
	b, err := json.Marshal(visibleTo(r.Context(), v))
	if err != nil {
		panic(fmt.Sprintf("api: encode answer: %v", err)) // our own types: cannot fail
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	_, _ = w.Write(append(b, '\n')) // fails only if the client has disconnected
}

func readJSON(w http.ResponseWriter, r *http.Request, v any) error {
	d := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxBody))
	d.DisallowUnknownFields()
	err := d.Decode(v)
	if err == nil {
		if _, more := d.Token(); more != io.EOF {
			err = errors.New("unexpected data after the object")
		}
	}
	if err != nil {
		return BadRequest("bad_request", fmt.Sprintf("read request: %v", err), "").Because(err)
	}
	_ = http.NewResponseController(w).SetReadDeadline(time.Time{}) // see withBodyTimeout
	return nil
}
