package apiserver

import (
	"bytes"
	"crypto/tls"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/api"
)

// requestWithToken sends a request with an empty body. Routes that change state reject an empty
// body, but only after authorization. Status 400 therefore means that the caller was authorized.
func requestWithToken(s *Server, route, token string, secure bool) *httptest.ResponseRecorder {
	method, path, _ := strings.Cut(route, " ")
	r := httptest.NewRequest(method, path, http.NoBody)
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	if secure {
		r.TLS = &tls.ConnectionState{}
	}
	w := httptest.NewRecorder()
	s.Handler().ServeHTTP(w, r)
	return w
}

// Each role can use exactly the routes that its level allows.
func TestEachRouteRequiresItsAccessLevel(t *testing.T) {
	s := newServer(&fakeNode{}, Options{Console: http.RedirectHandler("/", http.StatusFound)})
	for _, r := range api.Routes() {
		route, need := r.Pattern(), r.Role
		if r == api.Discover.Route {
			continue // this route does not accept tokens
		}
		for token, has := range map[string]api.Access{"": api.AccessOpen, "nobody's": api.AccessOpen,
			"look": api.AccessViewer, "operate": api.AccessOperator, "members": api.AccessAdmin} {
			w := requestWithToken(s, route, token, true)
			refused := w.Code == http.StatusUnauthorized || w.Code == http.StatusForbidden
			if w.Code == http.StatusNotFound || refused != (has < need) {
				t.Errorf("%s with the token %q: %d %s", route, token, w.Code, w.Body)
			}
			if refused && (w.Code == http.StatusForbidden) != (has > api.AccessOpen) {
				t.Errorf("%s with the token %q is refused with %d", route, token, w.Code)
			}
		}
		if w := requestWithToken(s, route, "members", false); need > api.AccessOpen && w.Code != http.StatusUnauthorized {
			t.Errorf("%s takes a token without TLS: %d", route, w.Code)
		}
		if need == api.AccessViewer && !strings.HasPrefix(route, "GET ") {
			t.Errorf("%s changes state, but is open to the role look", route)
		}
	}
}

// Metrics need no authentication by default. A change of admin.open_metrics takes effect without a
// restart.
func TestMetricsCanRequireAuthentication(t *testing.T) {
	open := true
	n := &fakeNode{}
	n.status = api.Status{Self: 1, Members: []api.MemberStatus{{ID: 1, State: api.StateFollower}}}
	s := newServer(n, Options{OpenMetrics: func() bool { return open }})
	for _, c := range []struct {
		open  bool
		token string
		want  int
	}{{true, "", 200}, {true, "nobody's", 200}, {false, "", 401}, {false, "nobody's", 401}, {false, "look", 200}, {true, "", 200}} {
		open = c.open
		if w := requestWithToken(s, "GET /metrics", c.token, true); w.Code != c.want ||
			(c.want == 200) != strings.Contains(w.Body.String(), "phxsql_node_state") {
			t.Errorf("open %v, with the token %q: %d", c.open, c.token, w.Code)
		}
	}
}

// Changing a setting that exposes data, or runs SQL in clients' sessions, requires the role
// "admin". This also holds for other spellings of the key, such as abbreviations.
func TestSettingsThatExposeDataRequireAdminRole(t *testing.T) {
	s := newServer(&fakeNode{}, Options{})
	for key, privileged := range map[string]bool{
		"mysqld.init_connect": true, "mysqld.maximum_init_conn": true, "mysqld.mandatory_roles": true, "mysqld.sql_mode": false,
		"engine.options.init_connect": true, "engine.options.mandatory_roles": true, "mysqld.Loose-Init-Connect": true,
		"access_log.enabled": true, "access_log.writes": true, "access_log.max_size": true, "slow_log.enabled": false,
		"backup.target": true, "backup.public_key": true, "proxy.require_tls": true, "mysqld.general_log": true, "mysqld.Wait-Timeout": false,
	} {
		for _, role := range []string{"operate", "members"} {
			r := httptest.NewRequest(api.ChangeSettings.Method, "https://node"+api.ChangeSettings.Path, strings.NewReader(`{"set":{"`+key+`":"x"}}`))
			r.Header.Set("Authorization", "Bearer "+role)
			w := httptest.NewRecorder()
			s.Handler().ServeHTTP(w, r)
			want := http.StatusOK
			if privileged && role == "operate" {
				want = http.StatusForbidden
			}
			if w.Code != want {
				t.Errorf("%s sets %s: %d %s", role, key, w.Code, w.Body)
			}
		}
	}
}

// The action log records who requested each change. It must include the token's name, even if the
// request is refused because the token's role is too low.
func TestActionLogRecordsTokenName(t *testing.T) {
	var record bytes.Buffer
	s := newServer(&fakeNode{}, Options{Actions: &record})
	requestWithToken(s, "POST /v1/switchover", "look", true)
	requestWithToken(s, "POST /v1/switchover", "operate", true)
	requestWithToken(s, "POST /v1/switchover", "nobody's", true)
	stop := make(chan struct{})
	close(stop)
	s.writeActions(stop)
	lines := strings.Split(strings.TrimSpace(record.String()), "\n")
	if len(lines) != 2 || !strings.Contains(lines[0], `"certificate":"token look"`) || !strings.Contains(lines[0], `"problem":"not_allowed"`) ||
		!strings.Contains(lines[1], `"certificate":"token operate"`) {
		t.Errorf("the record is %s", record.String())
	}
}

// Handler returns the server's HTTP handler, so that tests can call it without a listener.
func (s *Server) Handler() http.Handler { return s.mux }

// GET /v1/caller reports the role's stored name ("look") and not its display name ("viewer"),
// because existing programs depend on the stored name.
func TestCallerRouteReportsLegacyRoleName(t *testing.T) {
	body := requestWithToken(newServer(&fakeNode{}, Options{}), "GET /v1/caller", "viewer", true).Body.String()
	if !strings.Contains(body, `"look"`) {
		t.Error(body)
	}
}
