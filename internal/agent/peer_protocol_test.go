package agent

import (
	"cmp"
	"encoding"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/cluster/settings"
	"github.com/phxsql/phxsql/internal/harness/golden"
	"github.com/phxsql/phxsql/internal/platform/release"
)

// Members of different releases exchange these messages. Calls and fields may be added, but one that
// the previous release uses must keep its name and encoding. The names of Go types are not on the wire.
func TestPeerProtocol(t *testing.T) {
	var b strings.Builder
	structs := messageStructs{}
	fmt.Fprintln(&b, "announcement", structs.describe(reflect.TypeFor[peers.Announcement]()))
	calls := peers.Signatures()
	for _, name := range slices.Sorted(maps.Keys(calls)) {
		fmt.Fprintf(&b, "call %s: %s -> %s\n", name, structs.describe(calls[name].Request), structs.describe(calls[name].Response))
	}
	for _, definition := range slices.Sorted(maps.Values(structs)) {
		fmt.Fprintf(&b, "\n%s\n", definition)
	}
	golden.Compare(t, "peer-protocol.txt", b.String())
}

// The previous release would fail a call that it lacks, and ignore such a setting.
func TestNewCallsAndSettingsDeclareTheirRelease(t *testing.T) {
	text, err := os.ReadFile("testdata/previous-release.txt")
	if err != nil {
		t.Fatal(err)
	}
	declared := map[string]release.Number{}
	for name, signature := range peers.Signatures() {
		declared["call "+name] = signature.Since
	}
	for _, key := range config.SharedKeys() {
		declared["setting "+key] = settings.Since[key]
	}
	for name, since := range declared {
		want := release.Current
		if slices.Contains(strings.Split(string(text), "\n"), name) {
			want = 0
		}
		if since != want {
			t.Errorf("%s declares the release %d, want %d", name, since, want)
		}
	}
}

// messageStructs holds the definitions of the named structs that occur in messages.
type messageStructs map[reflect.Type]string

// describe returns how a type is encoded as JSON, and records the structs that it refers to.
func (s messageStructs) describe(t reflect.Type) string {
	name := strings.ReplaceAll(t.String(), "github.com/phxsql/phxsql/internal/", "")
	switch reflect.New(t).Interface().(type) {
	case json.Marshaler, encoding.TextMarshaler:
		return "custom(" + name + ")"
	}
	switch t.Kind() {
	case reflect.Pointer:
		return "*" + s.describe(t.Elem())
	case reflect.Slice:
		return "[]" + s.describe(t.Elem())
	case reflect.Array:
		return fmt.Sprintf("[%d]%s", t.Len(), s.describe(t.Elem()))
	case reflect.Map:
		return "map[" + s.describe(t.Key()) + "]" + s.describe(t.Elem())
	case reflect.Struct:
		if t.Name() == "" {
			return "{" + strings.Join(s.fields(t), "; ") + "}"
		}
		if s[t] == "" {
			s[t] = name // ends the recursion if the type refers to itself
			s[t] = strings.Join(append([]string{name}, s.fields(t)...), "\n  ")
		}
		return name
	default:
		return t.Kind().String()
	}
}

func (s messageStructs) fields(t reflect.Type) (fields []string) {
	for f := range t.Fields() {
		name, options, _ := strings.Cut(f.Tag.Get("json"), ",")
		switch {
		case f.Anonymous && name == "":
			fields = append(fields, "(embedded) "+s.describe(f.Type))
		case f.IsExported() && name != "-":
			fields = append(fields, strings.TrimSpace(cmp.Or(name, f.Name)+" "+s.describe(f.Type)+" "+options))
		}
	}
	slices.Sort(fields)
	return fields
}
