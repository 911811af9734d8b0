package apiserver

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/api"
)

func askWithCertificate(s *Server, path string) *httptest.ResponseRecorder {
	r, w := httptest.NewRequest("GET", path, http.NoBody), httptest.NewRecorder()
	r.TLS = &tls.ConnectionState{VerifiedChains: [][]*x509.Certificate{{{}}}}
	s.Handler().ServeHTTP(w, r)
	return w
}

func TestDiscoveryRequiresOnlyClusterSecret(t *testing.T) {
	s := newServer(&fakeNode{}, Options{VerifyCertificate: func(*tls.ConnectionState) error { return errors.New("no member's key") }})
	if w := askWithCertificate(s, api.Discover.Path); w.Code != http.StatusOK {
		t.Errorf("with a certificate: %d %s", w.Code, w.Body)
	}
	if w := requestWithToken(s, "GET "+api.Discover.Path, "members", true); w.Code != http.StatusUnauthorized {
		t.Errorf("with a token: %d %s", w.Code, w.Body)
	}
}

func TestBootstrapServerAnswersOnlyProbesAndDiscovery(t *testing.T) {
	s := NewBootstrap(nil, slog.New(slog.DiscardHandler), func([]string) api.Discovery { return api.Discovery{} }, func() api.Problem {
		return api.Problem{Name: "members_silent", Reason: "db2 does not respond"}
	})
	for path, want := range map[string]int{"/livez": 200, "/healthz": 200, "/readyz": 503, "/v1/status": 503, api.Discover.Path: 401} {
		if w := requestWithToken(s, "GET "+path, "", true); w.Code != want || strings.Contains(w.Body.String(), "db2") {
			t.Errorf("%s without a certificate: %d %s", path, w.Code, w.Body)
		}
	}
	if w := askWithCertificate(s, "/v1/status"); !strings.Contains(w.Body.String(), "db2") {
		t.Errorf("the status does not say why the node waits: %s", w.Body)
	}
}
