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

// wholeNode has everything that a node may have, so that all routes are served. Its tokens are
// called by their roles.
type wholeNode struct{ fakeNode }

func (*wholeNode) AuditNow(context.Context, AuditRequest) (AuditResult, error) {
	return AuditResult{}, nil
}

func (*wholeNode) Promote(context.Context, PromoteRequest) (PromoteResult, error) {
	return PromoteResult{}, nil
}
func (*wholeNode) Why(context.Context, int) ([]events.Event, error) { return nil, nil }
func (*wholeNode) Readers(context.Context) (ReaderList, error)      { return ReaderList{}, nil }
func (*wholeNode) Engines(context.Context) ([]MemberEngine, error)  { return nil, nil }
func (*wholeNode) KeepReader(context.Context, KeepRequest) (KeptReader, error) {
	return KeptReader{}, nil
}
func (*wholeNode) ForgetReader(context.Context, KeepRequest) (KeptReader, error) {
	return KeptReader{}, nil
}
func (*wholeNode) Backups(context.Context) (BackupList, error) { return BackupList{}, nil }
func (*wholeNode) Pause(context.Context, PauseRequest) (PauseResult, error) {
	return PauseResult{}, nil
}

func (*wholeNode) FindChanges(context.Context, LogQuery, func(LogChange) error) error { return nil }
func (*wholeNode) Undo(context.Context, UndoRequest) (UndoResult, error)              { return UndoResult{}, nil }

func (*wholeNode) VerifyBackup(context.Context, BackupRequest) (BackupResult, error) {
	return BackupResult{}, nil
}

func (*wholeNode) BackupNow(context.Context, BackupRequest) (BackupResult, error) {
	return BackupResult{}, nil
}

func (*wholeNode) Sessions(context.Context) (SessionList, error) {
	return SessionList{}, nil
}

func (*wholeNode) History(TimeRange) History                { return History{} }
func (*wholeNode) TopSQL(context.Context, TimeRange) TopSQL { return TopSQL{} }
func (*wholeNode) ActiveSessions(context.Context, SessionQuery) ActiveSessions {
	return ActiveSessions{}
}

func (*wholeNode) EndSession(context.Context, EndRequest) (EndResult, error) { return EndResult{}, nil }

func (*wholeNode) StartFollow(context.Context, FollowStart) (FollowStatus, error) {
	return FollowStatus{}, nil
}

func (*wholeNode) FollowStatus(context.Context) (FollowStatus, error) { return FollowStatus{}, nil }

func (*wholeNode) FinishFollow(context.Context, FollowFinish) (FollowResult, error) {
	return FollowResult{}, nil
}

func (*wholeNode) ResumeFollow(context.Context, FollowResume) (FollowStatus, error) {
	return FollowStatus{}, nil
}

func (*wholeNode) AbortFollow(context.Context, FollowAbort) (FollowStatus, error) {
	return FollowStatus{}, nil
}

func (*wholeNode) Bearer(token string) (Caller, error) {
	if AccessOf(token) == AccessOpen {
		return Caller{}, Unauthenticated("unknown_token", "it is unknown", "make one")
	}
	return Caller{"token " + token, AccessOf(token)}, nil
}

// askAs sends an empty body, which no route that changes something takes for right: 400 says that
// the caller was let through.
func askAs(s *Server, route, token string, secure bool) *httptest.ResponseRecorder {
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

// Each route has a role, each role lets through what it should and nothing else, and the table
// names no route that there is not. A route without a role would end NewServer.
func TestEachRouteHasItsRole(t *testing.T) {
	s := NewServer(ServerOptions{Node: &wholeNode{}, Console: http.RedirectHandler("/", http.StatusFound)})
	for route, need := range access {
		if route == "GET "+discoveryPath {
			continue // it takes no tokens
		}
		for token, has := range map[string]Access{"": AccessOpen, "nobody's": AccessOpen, "look": AccessLook, "operate": AccessOperate, "members": AccessMembers} {
			w := askAs(s, route, token, true)
			refused := w.Code == http.StatusUnauthorized || w.Code == http.StatusForbidden
			if w.Code == http.StatusNotFound || refused != (has < need) {
				t.Errorf("%s with the token %q: %d %s", route, token, w.Code, w.Body)
			}
			if refused && (w.Code == http.StatusForbidden) != (has > AccessOpen) {
				t.Errorf("%s with the token %q is refused with %d", route, token, w.Code)
			}
		}
		if w := askAs(s, route, "members", false); need > AccessOpen && w.Code != http.StatusUnauthorized {
			t.Errorf("%s takes a token without TLS: %d", route, w.Code)
		}
		if need == AccessLook && !strings.HasPrefix(route, "GET ") {
			t.Errorf("%s changes something, and who may look may use it", route)
		}
	}
}

// Metrics are open to all until that is changed, while the node runs.
func TestMetricsCanBeClosed(t *testing.T) {
	open := true
	n := &wholeNode{}
	n.status = Status{Self: 1, Members: []MemberStatus{{ID: 1, State: StateFollower}}}
	s := NewServer(ServerOptions{Node: n, OpenMetrics: func() bool { return open }})
	for _, c := range []struct {
		open  bool
		token string
		want  int
	}{{true, "", 200}, {true, "nobody's", 200}, {false, "", 401}, {false, "nobody's", 401}, {false, "look", 200}, {true, "", 200}} {
		open = c.open
		if w := askAs(s, "GET /metrics", c.token, true); w.Code != c.want || (c.want == 200) != strings.Contains(w.Body.String(), "phxsql_node_state") {
			t.Errorf("open %v, with the token %q: %d", c.open, c.token, w.Code)
		}
	}
}

func TestOperatorsCannotRunSQLAsClients(t *testing.T) {
	s := NewServer(ServerOptions{Node: &wholeNode{}})
	for key, privileged := range map[string]bool{"mysqld.init_connect": true, "mysqld.maximum_init_conn": true, "mysqld.mandatory_roles": true, "mysqld.sql_mode": false} {
		for _, role := range []Access{AccessOperate, AccessMembers} {
			_, err := s.changeSettings(context.WithValue(t.Context(), callerKey{}, Caller{Role: role}), SettingsRequest{Set: map[string]string{key: "x"}})
			if refused := err != nil && toError(err).Name == "not_allowed"; refused != (privileged && role == AccessOperate) {
				t.Errorf("%v sets %s: %v", role, key, err)
			}
		}
	}
}

// The record of actions names the token, also when its role does not do.
func TestActionsNameTheToken(t *testing.T) {
	var record bytes.Buffer
	s := NewServer(ServerOptions{Node: &wholeNode{}, Actions: &record})
	askAs(s, "POST /v1/switchover", "look", true)
	askAs(s, "POST /v1/switchover", "operate", true)
	askAs(s, "POST /v1/switchover", "nobody's", true)
	stop := make(chan struct{})
	close(stop)
	s.record(stop)
	lines := strings.Split(strings.TrimSpace(record.String()), "\n")
	if len(lines) != 2 || !strings.Contains(lines[0], `"certificate":"token look"`) || !strings.Contains(lines[0], `"problem":"not_allowed"`) ||
		!strings.Contains(lines[1], `"certificate":"token operate"`) {
		t.Errorf("the record is %s", record.String())
	}
}

func (*wholeNode) SetReadOnly(context.Context, ReadOnlyRequest) (ReadOnlyResult, error) {
	return ReadOnlyResult{}, nil
}

func (*wholeNode) SetFormerSource(context.Context, FormerSource) (FollowResult, error) {
	return FollowResult{}, nil
}
