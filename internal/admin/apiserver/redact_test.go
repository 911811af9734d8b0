package apiserver

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// planted returns a value of type T in which every pointer, slice and string is filled in. Each
// string names its own field, as in "[Session.User]", so that a test can see which fields a
// response exposes.
func planted[T any]() (v T) {
	plant(reflect.ValueOf(&v).Elem(), "")
	return v
}

func plant(v reflect.Value, name string) {
	switch v.Kind() {
	case reflect.String:
		v.SetString("[" + name + "]")
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		plant(v.Elem(), name)
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		plant(v.Index(0), name)
	case reflect.Struct:
		for field, value := range v.Fields() {
			if field.IsExported() {
				plant(value, v.Type().Name()+"."+field.Name)
			}
		}
	default:
	}
}

// plantedHandlers returns handlers whose responses contain recognizable text in the fields that can
// hold row data. Every caller gets the same response object, as can happen on a real node.
func plantedHandlers() []Handler {
	follow := planted[api.FollowStatus]()
	follow.Compared.Differ = append(follow.Compared.Differ, "[sentence with keys]")
	history := []events.Event{
		planted[events.Event](),
		{ID: "a", Node: 1, Kind: events.MasterStarted, Epoch: 1, Cause: events.CauseFirst, Reason: "[first master]"},
		{ID: "b", Node: 1, Kind: events.MasterEnded, Epoch: 1, Cause: events.CauseServerDied, Reason: "[crash report]"},
		{ID: "c", Node: 1, Kind: events.MasterStarted, Epoch: 2, Peer: 1, Cause: events.CauseServerDied, Reason: "[repeated crash report]"},
		{ID: "d", Node: 1, Kind: events.StatementSkipped, Reason: "[omitted statement]"},
		{ID: "e", Node: 1, Kind: events.Diverged, Cause: events.CauseDiverged, Reason: "[key range]"},
	}
	change := api.SettingsChange{Set: map[string]string{"follow.paused": "[internal state]", "log.keep": "[setting]"}, Public: []string{"log.keep"}}
	return []Handler{
		respondWith(api.GetFollowStatus.Endpoint, follow),
		respondWith(api.ListBackups.Endpoint, planted[api.BackupList]()),
		respondWith(api.ListSessions.Endpoint, planted[api.SessionList]()),
		respondWith(api.ListActiveSessions, planted[api.ActiveSessions]()),
		respondWith(api.GetSettingsHistory.Endpoint, api.SettingsHistory{Changes: []api.SettingsChange{change}}),
		HandleResource(api.ListReaders, func(context.Context) (api.ReaderList, error) { return api.ReaderList{}, errors.New("[internal error]") }),
		HandleStream(api.DumpLog, func(_ context.Context, _ api.LogRange, f func(api.LogEntry) error) error {
			return errors.Join(f(planted[api.LogEntry]()), errors.New("[stream error]"))
		}),
		HandleWhy(func(int) []events.Event { return history }, func() []api.PlannedOperation { return nil }),
	}
}

func TestOnlyAdminSeesRowData(t *testing.T) {
	values := []string{
		"Session.Statement", "LogEntry.Detail", "Audit.Range", "FollowPause.Statement", "FollowStatus.Skipped", "FollowCompared.Differ",
		"RowDifference.Keys", "sentence with keys", "access-key", "internal state",
	}
	messages := []string{
		"Event.Reason", "Problem.Reason", "Engine.Reason", "MemberStatus.Ineligible", "FollowPause.Reason", "FollowCompared.Skipped",
		"FollowCompared.Problem", "BackupTrial.Defect", "BackupVerification.Defect", "BackupVerification.Error",
		"crash report", "repeated crash report", "omitted statement", "key range", "internal error", "stream error",
		"log error", "log reason", "log statement", "log exit", "log unknown",
	}
	public := []string{
		"Session.User", "Audit.Table", "Problem.Name", "Problem.Hint", "RowDifference.Summary",
		"FollowPause.GTID", "first master", "log name", "no lease", "setting",
	}
	n := &fakeNode{status: planted[api.Status]()}
	n.status.Members[0].Backup.Target = "s3://b/f?endpoint=http://id:[access-key]@store.invalid"
	n.status.Problems = append(n.status.Problems, api.Problem{Name: "no_lease", Reason: "[no lease]"})
	ring := telemetry.NewEvents(0)
	log, err := telemetry.NewLogger(t.Output(), telemetry.LogOptions{Level: "error", Events: ring})
	if err != nil {
		t.Fatal(err)
	}
	var attrs []slog.Attr
	for _, key := range []string{"error", "reason", "statement", "exit", "unknown", "name"} {
		attrs = append(attrs, slog.String(key, "[log "+key+"]"))
	}
	log.LogAttrs(t.Context(), slog.LevelInfo, "planted", attrs...)
	s := newServer(n, Options{Handlers: plantedHandlers(), Events: ring, Console: http.NotFoundHandler()})

	private := map[string][]string{"look": slices.Concat(values, messages), "operate": values}
	for _, role := range []string{"look", "operate", "members"} { // "look" goes first, to check that redaction leaves the node's state unchanged
		var all strings.Builder
		for _, r := range api.Routes() {
			route := r.Pattern()
			if r.Role > api.AccessViewer {
				continue
			}
			body := requestWithToken(s, route, role, true).Body.String()
			all.WriteString(body)
			for _, name := range private[role] {
				if strings.Contains(body, "["+name+"]") {
					t.Errorf("%s shows %s to the role %s", route, name, role)
				}
			}
		}
		for _, name := range slices.Concat(values, messages, public) {
			if !slices.Contains(private[role], name) && !strings.Contains(all.String(), "["+name+"]") {
				t.Errorf("no route shows %s to the role %s", name, role)
			}
		}
	}
}

// A viewer still sees that a test restore failed, and why a request was refused.
func TestFailuresRemainVisibleAfterRedaction(t *testing.T) {
	n := &fakeNode{}
	n.status = api.Status{Members: []api.MemberStatus{{Alive: true, Backup: &api.Backup{Trial: &api.BackupTrial{Defect: "id = 7"}}}}}
	st, _ := visibleTo(context.WithValue(t.Context(), callerKey{}, api.Caller{Role: api.AccessViewer}), n.status).(api.Status)
	if restorable, known := st.BackupRestorable(); restorable || !known {
		t.Errorf("a failed test restore is hidden: %+v", st.Members[0].Backup.Trial)
	}
	if body := requestWithToken(newServer(n, Options{}), "GET /v1/why?last=x", "look", true).Body.String(); !strings.Contains(body, "not a number") {
		t.Errorf("a refusal is redacted: %s", body)
	}
}

func TestViewerSeesNoDefinitionsInRehearsal(t *testing.T) {
	found := api.EngineFinding{Name: "unresolved", Affected: []string{"view shop.v: syntax error near 'literal'"}}
	r := api.Rehearsal{Check: &api.EngineCheck{Cluster: &api.EngineReport{Findings: []api.EngineFinding{found}}}}
	seen, _ := visibleTo(context.WithValue(t.Context(), callerKey{}, api.Caller{Role: api.AccessViewer}), r).(api.Rehearsal)
	if f := seen.Check.Cluster.Findings[0]; f.Name != found.Name || strings.Contains(f.Affected[0], "literal") {
		t.Errorf("a viewer sees %+v", f)
	}
}
