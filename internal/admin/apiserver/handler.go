package apiserver

import (
	"context"
	"encoding/json"
	"net/http"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// streamWriteTimeout closes a stream if a write to its client blocks for this long.
const streamWriteTimeout = 30 * time.Second

// credentialInterval is how often a stream checks that its caller still has access.
const credentialInterval = time.Second

// Handler serves one route. The server checks the caller's role before it calls a Handler.
type Handler struct {
	route *api.Route
	serve func(*Server, http.ResponseWriter, *http.Request)
}

// Handle returns a Handler that serves an endpoint by calling f. Calls of f can be concurrent. Each
// call gets a validated request, and a context with the endpoint's timeout. An error from f
// determines the error response; see api.Error.
func Handle[Request, Response any](e api.Endpoint[Request, Response], f func(context.Context, Request) (Response, error)) Handler {
	return Handler{e.Route, func(s *Server, w http.ResponseWriter, r *http.Request) { call(s, w, r, e, f) }}
}

// HandleResource is like Handle, for a route without parameters.
func HandleResource[Response any](e api.Resource[Response], f func(context.Context) (Response, error)) Handler {
	return Handle(e.Endpoint, func(ctx context.Context, _ api.None) (Response, error) { return f(ctx) })
}

// call decodes, validates and logs a request, calls f, and writes the result.
func call[Request, Response any](s *Server, w http.ResponseWriter, r *http.Request, e api.Endpoint[Request, Response],
	f func(context.Context, Request) (Response, error),
) {
	var req Request
	var err error
	if e.Method == http.MethodPost && (!e.OptionalBody || r.ContentLength != 0) {
		err = readJSON(w, r, &req)
	}
	if err == nil {
		err = e.Parse(&req, r.URL.Query())
	}
	if err != nil {
		s.fail(w, r, err)
		return
	}
	ctx, attrs := r.Context(), e.LogAttrs(&req)
	addDetail(ctx, attrs...)
	if e.LogMessage != "" {
		//nolint:sloglint // the message is a constant of the route
		s.log.Info(e.LogMessage, append([]any{telemetry.KeyClient, r.RemoteAddr}, attrs...)...)
	}
	if c, need := callerOf(ctx), e.RoleFor(&req); c.Role < need {
		s.fail(w, r, forbidden(c, need))
		return
	}
	if e.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, e.Timeout)
		defer cancel()
	}
	if e.Method == http.MethodPost {
		callerOf(ctx).Sign(&req)
		ctx = callerOf(ctx).WithAuthor(ctx, r.Header.Get(api.ByHeader))
	}
	res, err := f(ctx, req)
	if err != nil {
		s.fail(w, r, err)
		return
	}
	writeJSON(w, r, http.StatusOK, res)
}

// HandleStream returns a Handler that serves a stream by calling f. The function f must call send
// for each item. If send returns an error, f must stop and return that error.
func HandleStream[Request, Item any](e api.Stream[Request, Item], f func(ctx context.Context, req Request, send func(Item) error) error) Handler {
	return Handler{e.Route, func(s *Server, w http.ResponseWriter, r *http.Request) {
		var req Request
		if err := e.Parse(&req, r.URL.Query()); err != nil {
			s.fail(w, r, err)
			return
		}
		out := &lineWriter{w: w, r: r}
		flush := func() {
			if e.EarlyHeader { // such a stream can pause for a long time, so its items must not wait in a buffer
				out.begin()
				_ = http.NewResponseController(w).Flush() // if the connection has failed, the next write reports it
			}
		}
		flush()
		checked := time.Now()
		send := func(item Item) error {
			if time.Since(checked) >= credentialInterval {
				if _, err := s.caller(r); err != nil {
					return err
				}
				checked = time.Now()
			}
			defer flush()
			return out.write(e.ItemField, item)
		}
		switch err := f(r.Context(), req, send); {
		case err == nil:
			_ = out.write("end", true)
		case out.begun:
			_ = out.write("error", api.ToError(err))
		default:
			s.fail(w, r, err)
		}
	}}
}

// lineWriter writes the lines of a stream.
type lineWriter struct {
	w     http.ResponseWriter
	r     *http.Request
	begun bool // the header has been sent, so the HTTP status can no longer report an error
}

func (l *lineWriter) begin() {
	if !l.begun {
		l.begun = true
		l.w.Header().Set("Content-Type", "application/x-ndjson")
		l.w.WriteHeader(http.StatusOK)
	}
}

func (l *lineWriter) write(field string, value any) error {
	l.begin()
	_ = http.NewResponseController(l.w).SetWriteDeadline(time.Now().Add(streamWriteTimeout))
	return json.NewEncoder(l.w).Encode(map[string]any{field: visibleTo(l.r.Context(), value)})
}
