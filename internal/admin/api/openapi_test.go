package api

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/golden"
)

type object = map[string]any

// schemas derives JSON schemas from Go types, by the rules of encoding/json.
type schemas struct {
	named object
	types map[string]reflect.Type
	// request is set while the schema of a request is derived. In a request, every field is
	// optional and unknown fields are refused.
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

// schemaNames maps Go type names to published schema names, where the two differ.
var schemaNames = map[string]string{
	"events.FailoverReport": "MasterChange", "events.Event": "ClusterEvent", "events.Rollback": "Undone", "telemetry.Event": "NodeEvent",
	"api.Partition": "CutOff", "api.RebuildProgress": "Copy", "api.FullBackupProgress": "BackupCopy",
	"api.EndSessionRequest": "EndRequest", "api.EndSessionResult": "EndResult", "api.ReaderRequest": "KeepRequest",
}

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
		k := f.Type.Kind()
		if !s.request && !strings.Contains(options, "omit") {
			required = append(required, name)
			if k == reflect.Pointer || k == reflect.Slice || k == reflect.Map {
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

func (s schemas) content(t reflect.Type) object {
	return object{"application/json": object{"schema": s.of(t)}}
}

// lineNames maps each streaming route to the schema name of one line of its response.
var lineNames = map[*Route]string{DumpLog.Route: "LogLine", FindChanges.Route: "FindLine",
	ReadSlowLog.Route: "SlowLogLine", ReadAccessLog.Route: "AccessLogLine"}

func (s schemas) response(r *Route) object {
	switch {
	case r.mediaType != "":
		return object{r.mediaType: object{}}
	case r.ItemField == "":
		return s.content(r.response)
	}
	name, named := lineNames[r]
	if !named {
		name = r.response.Name() + "Line"
	}
	s.named[name] = object{"type": "object", "required": []string{}, "properties": object{
		r.ItemField: s.of(r.response), "error": s.of(reflect.TypeFor[Error]()), "end": object{"type": "boolean"},
	}}
	return object{"application/x-ndjson": object{"schema": object{"$ref": "#/components/schemas/" + name}}}
}

func (s schemas) describe(r *Route) object {
	out := object{"summary": r.Summary, "x-role": r.Role.Stored(), "responses": object{
		"200":     object{"description": "Success", "content": s.response(r)},
		"default": object{"$ref": "#/components/responses/Error"},
	}}
	if r.Role == AccessOpen {
		out["security"] = []any{}
	}
	var parameters []any
	for _, name := range r.params {
		parameters = append(parameters, object{"name": name, "in": "query", "schema": object{"type": "string"}})
	}
	if parameters != nil && r != Discover.Route { // Discover's parameter is internal to the nodes, so it is not documented
		out["parameters"] = parameters
	}
	s.request = true
	if r.body != nil {
		out["requestBody"] = object{"required": true, "content": s.content(r.body)}
	}
	return out
}

func TestOpenAPIDescribesEveryRoute(t *testing.T) {
	s, paths := schemas{named: object{}, types: map[string]reflect.Type{}}, map[string]object{}
	sorted := Routes() // the order matters: a type used in both requests and responses gets the schema of its first use
	slices.SortFunc(sorted, func(a, b *Route) int { return strings.Compare(a.Pattern(), b.Pattern()) })
	for _, r := range sorted {
		if paths[r.Path] == nil {
			paths[r.Path] = object{}
		}
		paths[r.Path][strings.ToLower(r.Method)] = s.describe(r)
	}
	doc, err := json.MarshalIndent(object{
		"openapi": "3.1.0",
		"info": object{"title": "PhxSQL admin API", "version": "1",
			"description": "See reference/admin-api.md. x-role is the role that a token needs: look (viewer), operate (operator) or members (admin)."},
		"servers":  []any{object{"url": "https://localhost:3309"}},
		"security": []any{object{"token": []any{}}, object{"certificate": []any{}}},
		"paths":    paths,
		"components": object{
			"schemas":         s.named,
			"responses":       object{"Error": object{"description": "A refusal or a failure", "content": s.content(reflect.TypeFor[ErrorBody]())}},
			"securitySchemes": object{"token": object{"type": "http", "scheme": "bearer"}, "certificate": object{"type": "mutualTLS"}},
		},
	}, "", " ")
	if err != nil {
		t.Fatal(err)
	}
	golden.CompareFile(t, "../../../docs/openapi.json", string(doc)+"\n")
}
