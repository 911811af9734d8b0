package api

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func (*fullNode) NotReady(context.Context) string { return "" }
func (*fullNode) Discovery() (Discovery, error)   { return Discovery{Host: "db1"}, nil }
func (*fullNode) SetHosts(_ context.Context, r HostsRequest) (HostsRequest, error) {
	return r, nil
}

func askWithCertificate(s *Server, path string) *httptest.ResponseRecorder {
	r, w := httptest.NewRequest("GET", path, http.NoBody), httptest.NewRecorder()
	r.TLS = &tls.ConnectionState{VerifiedChains: [][]*x509.Certificate{{{}}}}
	s.Handler().ServeHTTP(w, r)
	return w
}

func TestDiscoveryRequiresTheSecretButNoKey(t *testing.T) {
	s := NewServer(ServerOptions{Node: &fullNode{}, Vouch: func(*tls.ConnectionState) error { return errors.New("no member's key") }})
	if w := askWithCertificate(s, discoveryPath); w.Code != http.StatusOK {
		t.Errorf("with a certificate: %d %s", w.Code, w.Body)
	}
	if w := requestWithToken(s, "GET "+discoveryPath, "members", true); w.Code != http.StatusUnauthorized {
		t.Errorf("with a token: %d %s", w.Code, w.Body)
	}
}

func TestBootstrapServer(t *testing.T) {
	s := NewBootstrapServer(nil, NewServer(ServerOptions{Node: &fullNode{}}).log, func([]string) Discovery { return Discovery{} }, func() Problem {
		return Problem{Name: "members_silent", Reason: "db2 does not respond"}
	})
	for path, want := range map[string]int{"/livez": 200, "/healthz": 200, "/readyz": 503, "/v1/status": 503, discoveryPath: 401} {
		if w := requestWithToken(s, "GET "+path, "", true); w.Code != want || strings.Contains(w.Body.String(), "db2") {
			t.Errorf("%s without a certificate: %d %s", path, w.Code, w.Body)
		}
	}
	if w := askWithCertificate(s, "/v1/status"); !strings.Contains(w.Body.String(), "db2") {
		t.Errorf("the status does not say why the node waits: %s", w.Body)
	}
}
