package config

import (
	"encoding"
	"errors"
	"fmt"
	"math"
	"reflect"
	"sort"
	"strconv"
	"strings"

	"github.com/BurntSushi/toml"

	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/platform/textfile"
)

// Fault is one error in a configuration.
type Fault struct {
	Key    string // dotted, such as consensus.lease; empty for the whole file
	Reason string
	Hint   string // what to do; may be empty
}

// String formats the fault as "key: reason (hint)".
func (f Fault) String() string {
	s := f.Reason
	if f.Key != "" {
		s = f.Key + ": " + s
	}
	if f.Hint != "" {
		s += " (" + f.Hint + ")"
	}
	return s
}

// Faults lists all errors in a configuration. It is never empty when returned as an error.
type Faults []Fault

// Error lists the faults, one per line if there are several.
func (fs Faults) Error() string {
	if len(fs) == 1 {
		return fs[0].String()
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%d faults:", len(fs))
	for _, f := range fs {
		b.WriteString("\n  " + f.String())
	}
	return b.String()
}

func (fs Faults) orNil() error {
	if len(fs) == 0 {
		return nil
	}
	return fs
}

// Parse reads a configuration and runs all checks that do not depend on the machine. Absent keys
// have their default. The error is of type Faults.
func Parse(data []byte) (Config, error) { return parse(Default(), data, nil) }

// parse applies the contents of a file to c, and then the environment variables.
func parse(c Config, data []byte, environ []string) (Config, error) {
	tree, err := decodeTOML(data)
	if err != nil {
		return Config{}, err
	}
	b := binder{}
	b.table("", tree, reflect.ValueOf(&c).Elem())
	b.environment(environ, &c)
	b.faults = append(b.faults, c.check(b.bad)...)
	sort.SliceStable(b.faults, func(i, j int) bool { return b.faults[i].Key < b.faults[j].Key })
	return c, b.faults.orNil()
}

// decodeTOML returns the tree of a file. The error is of type Faults.
func decodeTOML(data []byte) (tree map[string]any, err error) {
	// Without the final line feed, ErrorWithPosition panics for a file that ends in an escape sequence.
	text := withoutSampledDefaults(textfile.Decode(data)) + "\n"
	_, err = toml.Decode(text, &tree)
	switch syntax, ok := errors.AsType[toml.ParseError](err); {
	case ok && strings.Contains(text, "[node]"):
		return nil, Faults{{Reason: strings.TrimSpace(strings.TrimPrefix(syntax.ErrorWithPosition(), "toml: error: "))}}
	case ok: // the file is not quoted, because it can be a secret or a key that was given by mistake
		return nil, Faults{{Reason: fmt.Sprintf("line %d, column %d: %s", syntax.Position.Line, syntax.Position.Col, syntax.Message)}}
	case err != nil:
		return nil, Faults{{Reason: err.Error()}}
	}
	return tree, nil
}

// binder decodes a TOML tree into a struct and collects all faults.
type binder struct {
	faults Faults
	bad    map[string]bool // keys that have a fault already
}

func (b *binder) fault(key, reason, hint string) {
	if b.bad == nil {
		b.bad = map[string]bool{}
	}
	b.bad[key] = true
	b.faults = append(b.faults, Fault{key, reason, hint})
}

// fieldsOf returns the fields of a struct by key, and the keys in order.
func fieldsOf(dst reflect.Value) (fields map[string]reflect.Value, names []string) {
	fields = map[string]reflect.Value{}
	for i := range dst.NumField() {
		name := dst.Type().Field(i).Tag.Get("toml")
		fields[name] = dst.Field(i)
		names = append(names, name)
	}
	return fields, names
}

func (b *binder) table(prefix string, tree map[string]any, dst reflect.Value) {
	fields, names := fieldsOf(dst)
	for key, v := range tree {
		full := prefix + key
		f, ok := fields[key]
		if IsRemoved(full) {
			continue
		}
		if !ok {
			b.fault(full, "unknown key", didYouMean(key, prefix, names))
			continue
		}
		b.value(full, v, f)
	}
}

func (b *binder) value(key string, v any, dst reflect.Value) {
	if dst.Kind() == reflect.Struct {
		t, ok := v.(map[string]any)
		if !ok {
			b.fault(key, "must be a table, not "+describe(v), "write ["+key+"] on a line of its own")
			return
		}
		b.table(key+".", t, dst)
		return
	}
	switch field := dst.Addr().Interface().(type) {
	case *mysqld.PerformanceSchema:
		b.performanceSchema(key, v, field)
	case encoding.TextUnmarshaler:
		b.text(key, v, field)
	default:
		b.scalar(key, v, dst)
	}
}

func (b *binder) performanceSchema(key string, v any, dst *mysqld.PerformanceSchema) {
	switch v {
	case "lean", false: // see removedKeys
		*dst = mysqld.PerformanceSchemaLean
	case true:
		*dst = mysqld.PerformanceSchemaFull
	default:
		b.fault(key, `must be "lean" or true, not `+describe(v), quotesHint(key, v, reflect.Bool))
	}
}

func (b *binder) text(key string, v any, u encoding.TextUnmarshaler) {
	s, ok := v.(string)
	if !ok {
		s = fmt.Sprint(v)
		if err := u.UnmarshalText([]byte(s)); err == nil {
			b.fault(key, "must be a string with a unit, not "+describe(v), "")
			return
		}
	}
	if err := u.UnmarshalText([]byte(s)); err != nil {
		b.fault(key, err.Error(), "")
	}
}

func (b *binder) scalar(key string, v any, dst reflect.Value) {
	var want string
	switch dst.Kind() {
	case reflect.String:
		want = "a string"
		if s, ok := v.(string); ok {
			dst.SetString(s)
			return
		}
	case reflect.Bool:
		want = "true or false"
		if t, ok := v.(bool); ok {
			dst.SetBool(t)
			return
		}
	case reflect.Int, reflect.Uint64:
		want = "a non-negative integer"
		if n, ok := v.(int64); ok && n >= 0 && n <= math.MaxInt32 {
			if dst.Kind() == reflect.Int {
				dst.SetInt(n)
			} else {
				dst.SetUint(uint64(n))
			}
			return
		}
	case reflect.Float64:
		want = "a number"
		switch n := v.(type) {
		case float64:
			dst.SetFloat(n)
			return
		case int64:
			dst.SetFloat(float64(n))
			return
		}
	case reflect.Map:
		b.options(key, v, dst)
		return
	default:
		panic("config: field of kind " + dst.Kind().String() + " at " + key)
	}
	b.fault(key, "must be "+want+", not "+describe(v), quotesHint(key, v, dst.Kind()))
}

// quotesHint returns a hint if a value's only error is missing or superfluous quotes.
func quotesHint(key string, v any, want reflect.Kind) string {
	switch v := v.(type) {
	case string:
		if _, err := strconv.ParseFloat(v, 64); err == nil || v == "true" || v == "false" {
			return "write " + v + " without quotes"
		}
	case int64, float64, bool:
		if strings.HasPrefix(key, "listen.") {
			return fmt.Sprintf("write \":%v\"", v)
		}
		if want == reflect.String {
			return fmt.Sprintf("write \"%v\"", v)
		}
	}
	return ""
}

// options decodes a table with arbitrary keys and scalar values.
func (b *binder) options(key string, v any, dst reflect.Value) {
	t, ok := v.(map[string]any)
	if !ok {
		b.fault(key, "must be a table, not "+describe(v), "write ["+key+"] on a line of its own")
		return
	}
	m := map[string]string{}
	for k, x := range t {
		switch x := x.(type) {
		case string:
			m[k] = x
		case int64:
			m[k] = strconv.FormatInt(x, 10)
		case float64:
			m[k] = strconv.FormatFloat(x, 'g', -1, 64)
		case bool:
			m[k] = map[bool]string{true: "ON", false: "OFF"}[x]
		default:
			b.fault(key+"."+k, "must be a string, a number, true or false, not "+describe(x), "")
		}
	}
	dst.Set(reflect.ValueOf(m))
}

func describe(v any) string {
	switch v := v.(type) {
	case string:
		return fmt.Sprintf("the string %q", v)
	case bool, int64, float64:
		return fmt.Sprint(v)
	case map[string]any:
		return "a table"
	case []any, []map[string]any:
		return "an array"
	}
	return fmt.Sprintf("a value of type %T", v)
}
