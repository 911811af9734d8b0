package console

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
)

// startGateway starts a gateway for two members. The first member is down, and the second responds
// with the request's path.
func startGateway(t *testing.T, lifetime time.Duration) (request func(method, path, secret string, header ...string) (int, string), code string) {
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		json.NewEncoder(w).Encode(map[string]string{"path": r.URL.RequestURI()})
	})
	down, up := httptest.NewTLSServer(handler), httptest.NewTLSServer(handler)
	down.Close()
	t.Cleanup(up.Close)
	g, err := Listen(0, api.NewClient([]string{down.Listener.Addr().String(), up.Listener.Addr().String()},
		up.Client().Transport.(*http.Transport).TLSClientConfig))
	if err != nil {
		t.Fatal(err)
	}
	g.expires = time.Now().Add(lifetime)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- g.Serve(ctx) }()
	t.Cleanup(func() {
		cancel()
		if <-done != nil {
			t.Error("the gateway did not stop cleanly")
		}
	})
	_, code, _ = strings.Cut(g.Link(), "#code=")
	return func(method, path, secret string, header ...string) (int, string) {
		r, _ := http.NewRequest(method, "http://"+g.listener.Addr().String()+path, strings.NewReader("{}"))
		r.Header.Set("Authorization", "Bearer "+secret)
		if len(header) > 0 && header[0] == "Host" {
			r.Host = header[1]
		} else if len(header) > 0 {
			r.Header.Set(header[0], header[1])
		}
		resp, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		body, _ := io.ReadAll(resp.Body)
		return resp.StatusCode, resp.Header.Get("Content-Security-Policy") + string(body)
	}, code
}

func TestGatewayForwardsOnlyAuthorizedRequests(t *testing.T) {
	request, code := startGateway(t, time.Hour)
	var session struct{ Key string }
	if _, body := request("POST", signInPath, code); json.Unmarshal([]byte(body), &session) != nil || session.Key == "" {
		t.Fatalf("the link does not sign in: %s", body)
	}
	for _, c := range []struct {
		method, path, secret string
		header               []string
		status               int
		body                 string
	}{
		{"GET", "/v1/top?last=1h", session.Key, nil, 200, "/v1/top?last=1h"},
		{"POST", "/v1/undo", session.Key, nil, 200, "/v1/undo"},
		{"GET", "/console/", "", nil, 200, "default-src 'none'"},
		{"GET", "/console/%2e%2e/gateway.go", "", nil, 404, ""},
		{"POST", signInPath, code, nil, 401, "has been used"},
		{"POST", signInPath, "", nil, 401, ""},
		{"GET", "/v1/status", "", nil, 401, ""},
		{"GET", "/v1/status", code, nil, 401, ""},
		{"POST", "/v1/tokens", session.Key, nil, 404, ""},
		{"POST", "/v1/undo", session.Key, []string{"Origin", "http://other.example"}, 403, ""},
		{"GET", "/v1/status", session.Key, []string{"Host", "other.example:80"}, 403, ""},
	} {
		if status, body := request(c.method, c.path, c.secret, c.header...); status != c.status || !strings.Contains(body, c.body) {
			t.Errorf("%+v: %d %s", c, status, body)
		}
	}
}

func TestSignInLinkExpires(t *testing.T) {
	request, code := startGateway(t, 0)
	if status, _ := request("POST", signInPath, code); status != http.StatusUnauthorized {
		t.Errorf("an expired link is answered with %d", status)
	}
}
