package config

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/BurntSushi/toml"

	"github.com/phxsql/phxsql/internal/platform/textfile"
)

// Values holds keys of a configuration file, such as node.id, with their values in TOML syntax.
type Values map[string]string

// Put sets a key to a value that is written as on a command line, without quotes. Parse reports an
// unknown key or an invalid value.
func (v Values) Put(key, text string) {
	field := reflect.ValueOf(new(Config)).Elem()
	for name := range strings.SplitSeq(key, ".") {
		if field.Kind() != reflect.Struct {
			field = reflect.Value{}
			break
		}
		fields, _ := fieldsOf(field)
		field = fields[name]
	}
	v[key] = literal(typed(text, field))
}

// literal returns a scalar in TOML syntax.
func literal(value any) string {
	text, _ := toml.Marshal(map[string]any{"v": value}) // every decoded value can be encoded
	return strings.TrimSpace(strings.TrimPrefix(string(text), "v = "))
}

// ValuesOf returns the keys that the contents of a configuration file set.
func ValuesOf(data []byte) (Values, error) {
	tree, err := decodeTOML(data)
	if err != nil {
		return nil, err
	}
	v := Values{}
	v.flatten("", tree)
	return v, nil
}

func (v Values) flatten(prefix string, tree map[string]any) {
	for key, value := range tree {
		if table, ok := value.(map[string]any); ok {
			v.flatten(prefix+key+".", table)
			continue
		}
		v[prefix+key] = literal(value)
	}
}

// SetKeys sets keys in TOML text that has one key per line, and adds the keys and tables that are
// missing. It preserves all other lines.
func SetKeys(text string, set map[string]string) (string, error) {
	lines := strings.Split(strings.TrimSuffix(textfile.Decode([]byte(text)), "\n"), "\n")
	for _, key := range slices.Sorted(maps.Keys(set)) {
		dot := strings.LastIndex(key, ".")
		if dot < 0 || strings.ContainsAny(key, "[]=#\"' \t\r\n") {
			return "", Faults{{Reason: fmt.Sprintf("%q is not a key", key), Hint: "write the table and the name, such as node.zone"}}
		}
		lines = setLine(lines, key[:dot], key[dot+1:], set[key])
	}
	text = strings.Join(lines, "\n") + "\n"
	_, err := ValuesOf([]byte(text))
	return text, err
}

// setLine replaces the line of a key, or inserts one after the last key of its table.
func setLine(lines []string, table, name, value string) []string {
	assignment := name + " = " + value
	inTable := false
	insertAt := 0
	for i, line := range lines {
		line, _, _ = strings.Cut(line, "#")
		line = strings.TrimSpace(line)
		if strings.HasPrefix(line, "[") {
			inTable = strings.Trim(line, "[] \t") == table
		}
		if !inTable || line == "" {
			continue
		}
		if key, _, _ := strings.Cut(line, "="); strings.TrimSpace(key) == name {
			lines[i] = assignment
			return lines
		}
		insertAt = i + 1
	}
	if insertAt == 0 {
		return append(lines, "", "["+table+"]", assignment)
	}
	return slices.Insert(lines, insertAt, assignment)
}

// HostName returns the member name that suits a host: the first label of its name, or the whole name
// if one of the other hosts has the same first label. It is empty for an IP address.
func HostName(host string, hosts []string) string {
	name := firstLabel(host)
	if slices.ContainsFunc(hosts, func(other string) bool { return other != host && firstLabel(other) == name }) {
		name = host
	}
	if !namePattern.MatchString(name) {
		return ""
	}
	return name
}
