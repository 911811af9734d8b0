package api

import (
	"context"
	"net/http"
	"time"

	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// request is the body of a POST request.
type request interface {
	// check validates the request.
	check() error
	// logAttrs returns the key-value pairs that describe the request in the node's log.
	logAttrs() []any
}

// post returns the handler of a route that changes state. The handler decodes and validates the
// request, logs it with the message event, calls do with the given timeout, and writes the result.
func post[Req any, P interface {
	*Req
	request
}, Res any](s *Server, event string, limit time.Duration, do func(context.Context, Req) (Res, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var req Req
		err := readJSON(w, r, &req)
		if err == nil {
			err = P(&req).check()
		}
		if err != nil {
			s.fail(w, r, err)
			return
		}
		addDetail(r.Context(), P(&req).logAttrs()...)
		//nolint:sloglint // each route has its own constant
		s.log.Info(event, append([]any{telemetry.KeyClient, r.RemoteAddr}, P(&req).logAttrs()...)...)
		ctx, cancel := context.WithTimeout(r.Context(), limit)
		defer cancel()
		res, err := do(ctx, req)
		s.respond(w, r, res, err)
	}
}
