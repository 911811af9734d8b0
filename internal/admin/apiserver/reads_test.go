package apiserver

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
)

// takeActions empties the queue of a server that is not serving.
func takeActions(s *Server) (text string) {
	for len(s.actions) > 0 {
		a := <-s.actions
		text += fmt.Sprintln(a.Certificate, a.Action, a.Status, a.Detail)
	}
	return strings.TrimSpace(text)
}

func TestEveryRouteThatViewersCannotUseIsRecorded(t *testing.T) {
	s := newServer(&fakeNode{}, Options{Actions: io.Discard})
	for _, r := range api.Routes() {
		for _, token := range []string{"viewer", "admin", "admin"} {
			requestWithToken(s, r.Pattern(), token, true)
			if got := takeActions(s); r.Role > api.AccessViewer && strings.Count(got, "token "+token+" "+r.Path) != 1 {
				t.Errorf("%s as %s is recorded as %q", r.Pattern(), token, got)
			}
		}
	}
}

func TestOtherReadsAreRecordedIfTheyRevealRows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var plan api.StatementPlan
		s := newServer(&fakeNode{}, Options{Actions: io.Discard, Handlers: []Handler{
			Handle(api.GetPlan, func(context.Context, api.PlanQuery) (api.StatementPlan, error) { return plan, nil }),
		}})
		expect := func(token string, recorded bool) {
			t.Helper()
			w := requestWithToken(s, "GET /v1/top/plan?digest="+strings.Repeat("a", 64), token, true)
			if got := takeActions(s); w.Code != http.StatusOK || (got != "") != recorded {
				t.Errorf("%s got %s, and the log has %q", token, w.Body, got)
			}
		}
		expect("admin", false)
		plan.Sample = "SELECT 4111"
		expect("viewer", false)
		expect("admin", true)
		expect("admin", false)
		expect("operator", false)
		plan.Error = "unknown column 4111"
		expect("operator", true)
		<-time.After(pollInterval)
		expect("admin", true)
	})
}

func TestStreamIsRecordedAtItsStartAndEndsWithItsToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s *Server
		find := func(_ context.Context, _ api.LogQuery, send func(api.LogChange) error) error {
			if got := takeActions(s); got != "token admin /v1/log/find 200 map[table:shop.cards]" {
				t.Errorf("before the first row, the log has %q", got)
			}
			s.o.VerifyToken = func(string) (api.Caller, error) {
				return api.Caller{}, api.Unauthenticated("token_revoked", "revoked", "")
			}
			<-time.After(credentialInterval)
			return send(api.LogChange{Text: "4111"})
		}
		s = newServer(&fakeNode{}, Options{Actions: io.Discard, Handlers: []Handler{HandleStream(api.FindChanges, find)}})
		body := requestWithToken(s, "GET /v1/log/find?table=shop.cards&key=4111", "admin", true).Body.String()
		if strings.Contains(body, "4111") || !strings.Contains(body, "token_revoked") {
			t.Errorf("a revoked token has read %s", body)
		}
	})
}

func TestChangeOfSettingHasKeyAndAuthor(t *testing.T) {
	var author string
	s := newServer(&fakeNode{}, Options{Actions: io.Discard, Handlers: []Handler{
		Handle(api.ChangeSettings, func(_ context.Context, r api.SettingsRequest) (api.SettingsResult, error) {
			author = r.By
			return api.SettingsResult{}, nil
		}),
	}})
	for by, want := range map[string]string{"": "token admin", "bob": "bob (token admin)", strings.Repeat("x", api.MaxBy): "x (token admin)"} {
		body := fmt.Sprintf(`{"set": {"log.keep": "1GiB"}, "unset": ["log.limit"], "by": %q}`, by)
		r := httptest.NewRequest(http.MethodPost, api.ChangeSettings.Path, strings.NewReader(body))
		r.TLS = &tls.ConnectionState{}
		r.Header.Set("Authorization", "Bearer admin")
		s.Handler().ServeHTTP(httptest.NewRecorder(), r)
		if got := takeActions(s); !strings.HasSuffix(author, want) || len(author) > api.MaxBy || !strings.Contains(got, "set:log.keep unset:log.limit") {
			t.Errorf("the author is %q, and the log has %q", author, got)
		}
	}
}
