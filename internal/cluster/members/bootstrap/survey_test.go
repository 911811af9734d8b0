package bootstrap

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
)

// adminPort starts a server that gives the same response to every request.
func adminPort(t *testing.T, status int, body any) *httptest.Server {
	t.Helper()
	s := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		_ = json.NewEncoder(w).Encode(body)
	}))
	t.Cleanup(s.Close)
	return s
}

// A host's former IP address can pass to another node. Once the name leads to the host again, the
// survey must reach it, although the connection to the other node still works.
func TestSurveyReachesHostAfterAnotherNodeHasResponded(t *testing.T) {
	for name, other := range map[string]*httptest.Server{
		"with its report": adminPort(t, http.StatusOK, api.Discovery{Host: "db3"}),
		"with an error":   adminPort(t, http.StatusConflict, api.ErrorBody{Error: api.Refused("manual_membership", "no bootstrap.members", "")}),
	} {
		t.Run(name, func(t *testing.T) {
			var target atomic.Pointer[httptest.Server]
			dial := func(ctx context.Context, network, _ string) (net.Conn, error) {
				return new(net.Dialer).DialContext(ctx, network, target.Load().Listener.Addr().String())
			}
			c := api.NewNodeClient(nil, &tls.Config{InsecureSkipVerify: true}, dial)
			defer c.Close()
			var cfg config.Config
			cfg.Listen.Admin = ":3309"
			self := api.Discovery{Host: "db1", Hosts: []string{"db1", "db2"}}

			target.Store(other)
			if now, err := survey(t.Context(), c, &cfg, self); err == nil || len(now) != 1 {
				t.Fatalf("while another node responds: %v, %v", now, err)
			}
			target.Store(adminPort(t, http.StatusOK, api.Discovery{Host: "db2", ID: 2}))
			if now, err := survey(t.Context(), c, &cfg, self); err != nil || now["db2"].ID != 2 {
				t.Errorf("after the name was corrected: %v, %v", now, err)
			}
		})
	}
}
