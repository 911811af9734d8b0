package apiserver

import (
	"context"
	"maps"
	"net/http"
	"reflect"
	"regexp"
	"slices"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/platform/rowdata"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/paxos"
)

// Only callers with the role "admin" see row data. Every response passes through visibleTo, which
// searches all nested fields and redacts them according to their Go type. The text of problems,
// events and log records can quote mysqld errors, which may contain row data. For the role "viewer",
// such text is redacted unless the problem's declaration, telemetry.IsPublicKey or the lists below
// mark it as safe.
var (
	publicKinds = []events.Kind{
		events.Repaired, events.Outvoted, events.ReaderLost, events.VirtualIPAcquired, events.StatementRefused, events.StatementEnded, events.HungServerKilled,
	}
	publicCauses = []events.Cause{
		events.CauseSwitchover, events.CauseStop, events.CauseLease, events.CauseAgentDied, events.CauseMachineDown, events.CauseSilent,
		events.CauseNotRunning, events.CauseUnreachable, events.CauseFirst, events.CauseUnknown, events.CauseNamedSuccessor,
	}
)

// endpointCredentials matches access keys that are embedded in the endpoint URL of a backup target.
// Earlier releases accepted such URLs.
var endpointCredentials = regexp.MustCompile(`(?i)(endpoint=(?:https?(?:://|%3A%2F%2F))?)[^&\s]*(?:@|%40)`)

// visibleTo returns the response without the data that the caller may not see. It does not modify
// the original, which can share memory with the node's state.
func visibleTo(ctx context.Context, response any) any {
	switch callerOf(ctx).Role {
	case api.AccessViewer:
		return redacted(response)
	case api.AccessOperator:
		response = rule(redactValues).applyTo(response)
	default:
	}
	if a, ok := ctx.Value(actionKey{}).(*recorder); ok {
		a.examine(response)
	}
	return response
}

// redacted returns what a viewer sees of a response.
func redacted(response any) any {
	return rule(func(pointer any) bool { return redactValues(pointer) || redactMessages(pointer) }).applyTo(response)
}

// rule redacts the value at a pointer according to its type. It returns true if the fields of the
// value need no further redaction.
type rule func(pointer any) (done bool)

func (r rule) applyTo(response any) any {
	r.redact(reflect.ValueOf(&response).Elem())
	return response
}

// redact removes row data from v, which must be addressable. Data that v points to may be shared,
// so redact copies such data before changing it.
func (r rule) redact(v reflect.Value) {
	if r(v.Addr().Interface()) || v.IsZero() {
		return
	}
	switch v.Kind() {
	case reflect.Struct:
		for field, value := range v.Fields() {
			if field.IsExported() {
				r.redact(value)
			}
		}
	case reflect.Pointer:
		v.Set(r.redactedCopy(v.Elem()).Addr())
	case reflect.Interface:
		v.Set(r.redactedCopy(v.Elem()))
	case reflect.Slice:
		v.Set(reflect.AppendSlice(reflect.MakeSlice(v.Type(), 0, v.Len()), v))
		fallthrough
	case reflect.Array:
		for i := range v.Len() {
			r.redact(v.Index(i))
		}
	case reflect.Map:
		m := reflect.MakeMapWithSize(v.Type(), v.Len())
		for key, value := range v.Seq2() {
			m.SetMapIndex(key, r.redactedCopy(value))
		}
		v.Set(m)
	default:
	}
}

func (r rule) redactedCopy(v reflect.Value) reflect.Value {
	c := reflect.New(v.Type()).Elem()
	c.Set(v)
	r.redact(c)
	return c
}

// redactValues is the rule for the fields that hold rows, keys, literals or credentials.
func redactValues(pointer any) (done bool) {
	switch v := pointer.(type) {
	case *string:
		*v = endpointCredentials.ReplaceAllString(*v, "$1")
	case *rowdata.Value:
		*v = ""
	case *[]rowdata.Value:
		*v = nil
	case *api.LogEntry: // remove Detail, which can quote row data, unless this is a membership entry or a chunk
		if v.Kind != paxos.Membership.String() && v.Kind != entry.Chunk.String() {
			v.Detail = ""
		}
	case *api.SettingsChange: // hide the values of internal keys, which hold state such as the statement at which an import is paused
		v.Set = maps.Clone(v.Set)
		for key := range v.Set {
			if !slices.Contains(v.Public, key) {
				v.Set[key] = rowdata.AdminOnly
			}
		}
	case *api.FollowCompared:
		list := slices.Clone(v.Differences)
		for i := range list {
			list[i].Keys = ""
		}
		v.SetDifferences(list)
	}
	return false
}

// redactMessages is the rule for diagnostic text, which an operator needs.
func redactMessages(pointer any) (done bool) {
	switch v := pointer.(type) {
	case *rowdata.Message:
		redactUnless(false, v)
	case *api.Problem:
		redactUnless(problem.IsPublic(v.Name), &v.Reason)
	case *api.Error: // keep the reason of an error with a 4xx status, because it describes only the request
		redactUnless(v.Status < http.StatusInternalServerError || problem.IsPublic(v.Name), &v.Reason)
		return true
	case *events.Event:
		redactUnless(slices.Contains(publicKinds, v.Kind) || slices.Contains(publicCauses, v.Cause), &v.Reason)
	case *events.FailoverReport:
		public := slices.Contains(publicCauses, v.Cause)
		redactUnless(public, &v.Reason)
		// If the old and the new master are the same node, Observed holds the same text as Reason,
		// and must be redacted in the same way.
		redactUnless(public || v.Old != v.New, &v.Observed)
	case *telemetry.EventAttr:
		redactUnless(telemetry.IsPublicKey(v.Key), &v.Value)
	case *api.OperationEntry: // a viewer cannot list interrupted sessions
		v.Omitted += len(v.Harmed)
		v.Harm = api.Harm{}
	case *api.EngineFinding: // the server's error about an object can quote the literals in its definition
		v.Affected = []string{rowdata.Redacted}
	}
	return false
}

func redactUnless[T ~string](public bool, text *T) {
	if !public && *text != "" {
		*text = rowdata.Redacted
	}
}
