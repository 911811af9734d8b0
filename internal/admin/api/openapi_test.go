package api

import (
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/phxsql/phxsql/internal/harness/golden"
)

type object = map[string]any

// operation describes a route. A nil request has no body; a string as the response is its media type.
type operation struct {
	summary           string
	query             string
	request, response any
}

// stream is a response with one JSON object per line.
type stream struct{ line any }

var operations = map[string]operation{
	"GET /healthz":  {"Whether the node is blank, a witness, a follower or the master", "", nil, Health{}},
	"GET /livez":    {"200 while the process responds", "", nil, Probe{}},
	"GET /readyz":   {"200 if the node serves clients and the next member may be restarted", "", nil, Probe{}},
	"GET /primary":  {"200 if the node accepts writes", "", nil, Health{}},
	"GET /replica":  {"200 if the node is a follower within a replication lag", "max_lag", nil, Health{}},
	"GET /metrics":  {"Metrics for Prometheus", "", nil, "text/plain"},
	"GET /console/": {"The web console", "", nil, "text/html"},

	"GET /v1/caller":          {"The name and role of the caller", "", nil, CallerInfo{}},
	"GET /v1/status":          {"The node's view of the cluster", "", nil, Status{}},
	"GET /v1/events":          {"The node's events", "after wait", nil, EventsResult{}},
	"GET /v1/why":             {"The cluster's events and failover history", "last", nil, WhyResult{}},
	"GET /v1/history":         {"The load of the members over time", "from to last", nil, History{}},
	"GET /v1/top":             {"The statements that took the most time", "from to last", nil, TopSQL{}},
	"GET /v1/sessions":        {"All client sessions", "", nil, SessionList{}},
	"GET /v1/sessions/active": {"Sessions with their transactions and lock waits", "filter limit", nil, ActiveSessions{}},
	"GET /v1/log":             {"Entries of the replicated log", "from to", nil, stream{logLine{}}},
	"GET /v1/log/find":        {"Row changes in the replicated log", "table key gtids from to", nil, stream{findLine{}}},
	"GET /v1/config":          {"The cluster-wide settings", "", nil, SettingsResult{}},
	"GET /v1/config/history":  {"The changes of the settings", "", nil, SettingsHistory{}},
	"GET /v1/accounts":        {"The client accounts", "", nil, AccountList{}},
	"GET /v1/readers":         {"The binary log readers", "", nil, ReaderList{}},
	"GET /v1/backups":         {"The points in time that can be restored", "", nil, BackupList{}},
	"GET /v1/members/engines": {"The MySQL versions of the members", "", nil, []MemberEngine{}},
	"GET /v1/follow":          {"The state of an import", "", nil, FollowStatus{}},
	"GET /v1/discovery":       {"Internal: what a node with automatic membership holds; requires a cluster certificate", "", nil, Discovery{}},
	"GET /v1/tokens":          {"The tokens, without their secrets", "", nil, TokenList{}},

	"POST /v1/init":            {"Create a cluster", "", InitRequest{}, InitResult{}},
	"POST /v1/join":            {"Exchange a join token for the cluster secret", "id peer role replace key", RedeemRequest{}, RedeemResult{}},
	"POST /v1/copy":            {"Internal: upgrade the connection to a clone stream", "", nil, "application/octet-stream"},
	"POST /v1/audit":           {"Run a consistency check", "", AuditRequest{}, AuditResult{}},
	"POST /v1/promote":         {"Promote an ineligible member", "", PromoteRequest{}, PromoteResult{}},
	"POST /v1/switchover":      {"Switch over to another master", "", SwitchoverRequest{}, SwitchoverResult{}},
	"POST /v1/read-only":       {"Turn read-only mode on or off", "", ReadOnlyRequest{}, ReadOnlyResult{}},
	"POST /v1/pause":           {"Pause or resume failover", "", PauseRequest{}, PauseResult{}},
	"POST /v1/members/add":     {"Add a member", "", AddRequest{}, MembersResult{}},
	"POST /v1/members/remove":  {"Remove a member", "", RemoveRequest{}, MembersResult{}},
	"POST /v1/members/role":    {"Change the role of a member", "", RoleRequest{}, MembersResult{}},
	"POST /v1/members/set":     {"Set the hosts of a cluster with automatic membership", "", HostsRequest{}, HostsRequest{}},
	"POST /v1/members/restart": {"Restart a member", "", RestartRequest{}, RestartResult{}},
	"POST /v1/members/series":  {"Allow a member's upgrade to a later MySQL series", "", SeriesRequest{}, SeriesRequest{}},
	"POST /v1/config/change":   {"Change cluster-wide settings", "", SettingsRequest{}, SettingsResult{}},
	"POST /v1/sessions/end":    {"End a session", "", EndRequest{}, EndResult{}},
	"POST /v1/backups/now":     {"Start a full backup", "", BackupRequest{}, BackupResult{}},
	"POST /v1/backups/verify":  {"Start a trial restore", "", BackupRequest{}, BackupResult{}},
	"POST /v1/readers/keep":    {"Retain the log for a reader", "", KeepRequest{}, KeptReader{}},
	"POST /v1/readers/forget":  {"Stop retaining the log for a reader", "", KeepRequest{}, KeptReader{}},
	"POST /v1/undo":            {"Revert transactions, or preview that", "", UndoRequest{}, UndoResult{}},
	"POST /v1/accounts/reset":  {"Reset the password of an account", "", ResetRequest{}, ResetResult{}},
	"POST /v1/accounts/rotate": {"Rotate the internal passwords", "", RotateRequest{}, RotateResult{}},
	"POST /v1/tokens":          {"Create a token", "", TokenRequest{}, TokenResult{}},
	"POST /v1/tokens/revoke":   {"Revoke a token", "", RevokeRequest{}, TokenInfo{}},
	"POST /v1/follow/start":    {"Start replicating from a source server", "", FollowStart{}, FollowStatus{}},
	"POST /v1/follow/finish":   {"Perform the cut-over", "", FollowFinish{}, FollowResult{}},
	"POST /v1/follow/resume":   {"Continue a paused import", "", FollowResume{}, FollowStatus{}},
	"POST /v1/follow/abort":    {"End an import", "", FollowAbort{}, FollowStatus{}},
	"POST /v1/failback":        {"Describe the former source server for a failback", "", FormerSource{}, FollowResult{}},
}

// schemas derives JSON schemas from Go types, by the rules of encoding/json.
type schemas struct {
	named object
	types map[string]reflect.Type
	// request means that every field is optional and unknown ones are refused.
	request bool
}

func (s schemas) of(t reflect.Type) object {
	switch t {
	case reflect.TypeFor[time.Time]():
		return object{"type": "string", "format": "date-time"}
	case reflect.TypeFor[Seconds]():
		return object{"type": "number"}
	}
	switch k := t.Kind(); {
	case k == reflect.Pointer:
		return s.of(t.Elem())
	case k == reflect.Struct:
		return s.reference(t)
	case k == reflect.String, k == reflect.Slice && t.Elem().Kind() == reflect.Uint8:
		return object{"type": "string"}
	case k == reflect.Slice:
		return object{"type": "array", "items": s.of(t.Elem())}
	case k == reflect.Map:
		return object{"type": "object", "additionalProperties": s.of(t.Elem())}
	case k == reflect.Bool:
		return object{"type": "boolean"}
	case k == reflect.Float64:
		return object{"type": "number"}
	case k >= reflect.Int && k <= reflect.Uint64:
		return object{"type": "integer"}
	case k == reflect.Interface:
		return object{}
	}
	panic("no schema for " + t.String())
}

// schemaNames disambiguate the types of other packages.
var schemaNames = map[string]string{"events.Account": "MasterChange", "events.Event": "ClusterEvent", "telemetry.Event": "NodeEvent"}

func (s schemas) reference(t reflect.Type) object {
	name, renamed := schemaNames[t.String()]
	if !renamed {
		name = strings.ToUpper(t.Name()[:1]) + t.Name()[1:]
	}
	if other, ok := s.types[name]; !ok {
		s.types[name] = t
		s.named[name] = s.fields(t)
	} else if other != t {
		panic("two types are named " + name)
	}
	return object{"$ref": "#/components/schemas/" + name}
}

func (s schemas) fields(t reflect.Type) object {
	properties, required := object{}, []string{}
	for _, f := range reflect.VisibleFields(t) {
		name, options, _ := strings.Cut(f.Tag.Get("json"), ",")
		if f.Anonymous || !f.IsExported() || name == "-" {
			continue
		}
		schema := s.of(f.Type)
		if k := f.Type.Kind(); !s.request && !strings.Contains(options, "omit") {
			if required = append(required, name); k == reflect.Pointer || k == reflect.Slice || k == reflect.Map {
				schema = object{"oneOf": []any{schema, object{"type": "null"}}}
			}
		}
		properties[name] = schema
	}
	if s.request {
		return object{"type": "object", "properties": properties, "additionalProperties": false}
	}
	return object{"type": "object", "properties": properties, "required": required}
}

func (s schemas) content(v any) object {
	switch v := v.(type) {
	case string:
		return object{v: object{}}
	case stream:
		return object{"application/x-ndjson": object{"schema": s.of(reflect.TypeOf(v.line))}}
	}
	return object{"application/json": object{"schema": s.of(reflect.TypeOf(v))}}
}

func (s schemas) describe(op operation, role Access) object {
	out := object{"summary": op.summary, "x-role": role.String(), "responses": object{
		"200":     object{"description": "Success", "content": s.content(op.response)},
		"default": object{"$ref": "#/components/responses/Error"},
	}}
	if role == AccessOpen {
		out["security"] = []any{}
	}
	var parameters []any
	for name := range strings.FieldsSeq(op.query) {
		parameters = append(parameters, object{"name": name, "in": "query", "schema": object{"type": "string"}})
	}
	if parameters != nil {
		out["parameters"] = parameters
	}
	if s.request = true; op.request != nil {
		out["requestBody"] = object{"required": true, "content": s.content(op.request)}
	}
	return out
}

// The server refuses to register a route that the table of roles lacks, so that table has all routes.
func TestOpenAPIDescribesEveryRoute(t *testing.T) {
	if d := cmp.Diff(slices.Sorted(maps.Keys(access)), slices.Sorted(maps.Keys(operations))); d != "" {
		t.Fatalf("describe every route in operations (-served +described):\n%s", d)
	}
	s, paths := schemas{named: object{}, types: map[string]reflect.Type{}}, map[string]object{}
	for _, route := range slices.Sorted(maps.Keys(operations)) {
		method, path, _ := strings.Cut(route, " ")
		if paths[path] == nil {
			paths[path] = object{}
		}
		paths[path][strings.ToLower(method)] = s.describe(operations[route], access[route])
	}
	doc, err := json.MarshalIndent(object{
		"openapi":  "3.1.0",
		"info":     object{"title": "PhxSQL admin API", "version": "1", "description": "See operating/admin-api.md. x-role is the role that a token needs."},
		"servers":  []any{object{"url": "https://localhost:3309"}},
		"security": []any{object{"token": []any{}}, object{"certificate": []any{}}},
		"paths":    paths,
		"components": object{
			"schemas":         s.named,
			"responses":       object{"Error": object{"description": "A refusal or a failure", "content": s.content(errorBody{})}},
			"securitySchemes": object{"token": object{"type": "http", "scheme": "bearer"}, "certificate": object{"type": "mutualTLS"}},
		},
	}, "", " ")
	if err != nil {
		t.Fatal(err)
	}
	golden.CompareFile(t, "../../../docs/openapi.json", string(doc)+"\n")
}

// The client works with the real server in all other tests, so its types are those of the routes.
func TestOpenAPIAgreesWithTheClient(t *testing.T) {
	var route string
	var query url.Values
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		route, query = r.Method+" "+r.URL.Path, r.URL.Query()
		w.WriteHeader(http.StatusConflict)
	}))
	defer server.Close()
	c := NewClient([]string{server.Listener.Addr().String()}, server.Client().Transport.(*http.Transport).TLSClientConfig)
	defer c.Close()
	checked := map[string]bool{}
	for _, part := range []any{Activity{c}, c.Following()} {
		for method, f := range reflect.ValueOf(part).Methods() {
			if f.Type().NumOut() != 2 || f.Type().In(0) != reflect.TypeFor[context.Context]() {
				continue
			}
			args := []reflect.Value{reflect.ValueOf(t.Context())}
			for i := 1; i < f.Type().NumIn(); i++ {
				args = append(args, reflect.Zero(f.Type().In(i)))
			}
			f.Call(args)
			op, last := operations[route], args[len(args)-1].Type()
			if checked[route] = true; reflect.TypeOf(op.response) != f.Type().Out(0) || op.request != nil &&
				last.Kind() == reflect.Struct && reflect.TypeOf(op.request) != last {
				t.Errorf("%s is described as %T -> %T, but %s is %v", route, op.request, op.response, method.Name, f.Type())
			}
			for name := range query {
				if !slices.Contains(strings.Fields(op.query), name) {
					t.Errorf("%s: the parameter %s is not described", route, name)
				}
			}
		}
	}
	if len(checked) < len(operations)*2/3 {
		t.Errorf("only %d of %d routes were checked", len(checked), len(operations))
	}
}
