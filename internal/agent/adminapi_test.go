package agent

import (
	"crypto/tls"
	"net/http"
	"net/url"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/api"
)

// servesEveryRoute checks that a running node has a handler for each declared route. It presents no
// credentials, so no request changes anything.
func servesEveryRoute(t *testing.T, addr string) {
	anonymous := api.NewClient([]string{addr}, &tls.Config{InsecureSkipVerify: true})
	defer anonymous.Close()
	for _, route := range api.Routes() {
		resp, err := api.Forward(t.Context(), anonymous, []string{addr}, route.Method, &url.URL{Path: route.Path}, nil)
		if err != nil {
			t.Fatalf("%s: %v", route.Pattern(), err)
		}
		resp.Body.Close()
		switch code := resp.StatusCode; {
		case code == http.StatusNotFound || code == http.StatusMethodNotAllowed:
			t.Errorf("%s is not served: add its handler to adminHandlers", route.Pattern())
		case route.Role > api.AccessOpen && code != http.StatusUnauthorized:
			t.Errorf("%s responds with %d to a request without credentials", route.Pattern(), code)
		}
	}
}
