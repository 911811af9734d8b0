package api

import (
	"bytes"
	"context"
	"crypto/tls"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/events"
)

// fullNode implements all optional interfaces, so that all routes are served. Each of its tokens is
// the name of its role.
type fullNode struct{ fakeNode }

func (*fullNode) AuditNow(context.Context, AuditRequest) (AuditResult, error) {
	return AuditResult{}, nil
}

func (*fullNode) Promote(context.Context, PromoteRequest) (PromoteResult, error) {
	return PromoteResult{}, nil
}
func (*fullNode) Why(context.Context, int) ([]events.Event, error) { return nil, nil }
func (*fullNode) Readers(context.Context) (ReaderList, error)      { return ReaderList{}, nil }
func (*fullNode) Engines(context.Context) ([]MemberEngine, error)  { return nil, nil }
func (*fullNode) KeepReader(context.Context, KeepRequest) (KeptReader, error) {
	return KeptReader{}, nil
}
func (*fullNode) ForgetReader(context.Context, KeepRequest) (KeptReader, error) {
	return KeptReader{}, nil
}
func (*fullNode) Backups(context.Context) (BackupList, error) { return BackupList{}, nil }
func (*fullNode) Pause(context.Context, PauseRequest) (PauseResult, error) {
	return PauseResult{}, nil
}

func (*fullNode) FindChanges(context.Context, LogQuery, func(LogChange) error) error { return nil }
func (*fullNode) Undo(context.Context, UndoRequest) (UndoResult, error)              { return UndoResult{}, nil }

func (*fullNode) VerifyBackup(context.Context, BackupRequest) (BackupResult, error) {
	return BackupResult{}, nil
}

func (*fullNode) BackupNow(context.Context, BackupRequest) (BackupResult, error) {
	return BackupResult{}, nil
}

func (*fullNode) Sessions(context.Context) (SessionList, error) {
	return SessionList{}, nil
}

func (*fullNode) History(TimeRange) History                { return History{} }
func (*fullNode) TopSQL(context.Context, TimeRange) TopSQL { return TopSQL{} }
func (*fullNode) ActiveSessions(context.Context, SessionQuery) ActiveSessions {
	return ActiveSessions{}
}

func (*fullNode) EndSession(context.Context, EndRequest) (EndResult, error) { return EndResult{}, nil }

func (*fullNode) StartFollow(context.Context, FollowStart) (FollowStatus, error) {
	return FollowStatus{}, nil
}

func (*fullNode) FollowStatus(context.Context) (FollowStatus, error) { return FollowStatus{}, nil }

func (*fullNode) FinishFollow(context.Context, FollowFinish) (FollowResult, error) {
	return FollowResult{}, nil
}

func (*fullNode) ResumeFollow(context.Context, FollowResume) (FollowStatus, error) {
	return FollowStatus{}, nil
}

func (*fullNode) AbortFollow(context.Context, FollowAbort) (FollowStatus, error) {
	return FollowStatus{}, nil
}

func (*fullNode) Bearer(token string) (Caller, error) {
	if AccessOf(token) == AccessOpen {
		return Caller{}, Unauthenticated("unknown_token", "it is unknown", "make one")
	}
	return Caller{"token " + token, AccessOf(token)}, nil
}

// requestWithToken sends a request with an empty body. State-changing routes reject that as
// invalid, so status 400 means that the caller was authorized.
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

// Each role can use exactly the routes that its level allows, and the access table lists only
// routes that exist. NewServer panics on a route that is missing from the table.
func TestEachRouteHasItsRole(t *testing.T) {
	s := NewServer(ServerOptions{Node: &fullNode{}, Console: http.RedirectHandler("/", http.StatusFound)})
	for route, need := range access {
		if route == "GET "+discoveryPath {
			continue // it takes no tokens
		}
		for token, has := range map[string]Access{"": AccessOpen, "nobody's": AccessOpen,
			"look": AccessLook, "operate": AccessOperate, "members": AccessMembers} {
			w := requestWithToken(s, route, token, true)
			refused := w.Code == http.StatusUnauthorized || w.Code == http.StatusForbidden
			if w.Code == http.StatusNotFound || refused != (has < need) {
				t.Errorf("%s with the token %q: %d %s", route, token, w.Code, w.Body)
			}
			if refused && (w.Code == http.StatusForbidden) != (has > AccessOpen) {
				t.Errorf("%s with the token %q is refused with %d", route, token, w.Code)
			}
		}
		if w := requestWithToken(s, route, "members", false); need > AccessOpen && w.Code != http.StatusUnauthorized {
			t.Errorf("%s takes a token without TLS: %d", route, w.Code)
		}
		if need == AccessLook && !strings.HasPrefix(route, "GET ") {
			t.Errorf("%s changes state, but is open to the role look", route)
		}
	}
}

// Metrics need no authentication by default. The setting takes effect without a restart.
func TestMetricsCanRequireAuthentication(t *testing.T) {
	open := true
	n := &fullNode{}
	n.status = Status{Self: 1, Members: []MemberStatus{{ID: 1, State: StateFollower}}}
	s := NewServer(ServerOptions{Node: n, OpenMetrics: func() bool { return open }})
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

func TestOperatorsCannotRunSQLAsClients(t *testing.T) {
	s := NewServer(ServerOptions{Node: &fullNode{}})
	for key, privileged := range map[string]bool{"mysqld.init_connect": true, "mysqld.maximum_init_conn": true,
		"mysqld.mandatory_roles": true, "mysqld.sql_mode": false} {
		for _, role := range []Access{AccessOperate, AccessMembers} {
			_, err := s.changeSettings(context.WithValue(t.Context(), callerKey{}, Caller{Role: role}), SettingsRequest{Set: map[string]string{key: "x"}})
			if refused := err != nil && toError(err).Name == "not_allowed"; refused != (privileged && role == AccessOperate) {
				t.Errorf("%v sets %s: %v", role, key, err)
			}
		}
	}
}

// The action log names the token, even if its role is insufficient.
func TestActionsNameTheToken(t *testing.T) {
	var record bytes.Buffer
	s := NewServer(ServerOptions{Node: &fullNode{}, Actions: &record})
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

func (*fullNode) SetReadOnly(context.Context, ReadOnlyRequest) (ReadOnlyResult, error) {
	return ReadOnlyResult{}, nil
}

func (*fullNode) SetFormerSource(context.Context, FormerSource) (FollowResult, error) {
	return FollowResult{}, nil
}
