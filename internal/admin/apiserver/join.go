package apiserver

import (
	"context"
	"net/http"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// HandleJoin serves api.Join. The route requires no certificate, because the given function
// authenticates the caller by the join token.
func HandleJoin(redeem func(context.Context, api.RedeemRequest) (api.RedeemResult, error)) Handler {
	return Handler{api.Join.Route, func(s *Server, w http.ResponseWriter, r *http.Request) {
		if r.TLS == nil {
			s.fail(w, r, api.BadRequest("no_tls", "a token is never sent without TLS", ""))
			return
		}
		call(s, w, r, api.Join, func(ctx context.Context, req api.RedeemRequest) (api.RedeemResult, error) {
			res, err := redeem(ctx, req)
			switch {
			case err == nil:
				s.log.Info("token accepted", telemetry.KeyClient, r.RemoteAddr)
			case api.ToError(err).Name == api.TokenRepeated: // harmless: a node that has already been admitted has repeated its own request
				s.log.Info("token presented again", telemetry.KeyClient, r.RemoteAddr)
			default:
				s.log.Warn("token refused", telemetry.KeyClient, r.RemoteAddr, telemetry.KeyError, err, telemetry.KeyHint, hint.Of(err))
			}
			return res, err
		})
	}}
}
