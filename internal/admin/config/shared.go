package config

import (
	"encoding"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/mysqld"
)

// Some keys can be set cluster-wide: their values are stored in the replicated log. A value in the
// log applies to every member and overrides the member's file. All other keys are per node.

// RunEventsKey is the key of Engine.RunEvents.
const RunEventsKey = "engine.run_events"

// MaxConnectionsKey is the key of Engine.MaxConnections.
const MaxConnectionsKey = "engine.max_connections"

// BufferPoolKey is the key of Engine.BufferPoolSize.
const BufferPoolKey = "engine.buffer_pool_size"

// MaxTransactionRowsKey is the key of Flow.MaxTransactionRows.
const MaxTransactionRowsKey = "flow.max_transaction_rows"

// minTransactionRows is the lowest allowed value of Flow.MaxTransactionRows. When PhxSQL imports or
// restores a table or database, each of its transactions writes fewer rows than this minimum. Those
// transactions therefore never exceed the configured limit.
const minTransactionRows = 100_000

// shared maps each cluster-wide key to the index path of its field in Config.
var shared = sharedFields()

func sharedFields() map[string][]int {
	paths := map[string][]int{}
	for section := range reflect.TypeFor[Config]().Fields() {
		for f := range section.Type.Fields() {
			if f.Tag.Get("scope") == "cluster" {
				paths[section.Tag.Get("toml")+"."+f.Tag.Get("toml")] = slices.Concat(section.Index, f.Index)
			}
		}
	}
	return paths
}

// sharedField returns the Config field that holds a cluster-wide key.
func (c *Config) sharedField(key string) reflect.Value {
	return reflect.ValueOf(c).Elem().FieldByIndex(shared[key])
}

// SharedKeys returns the keys that can be set cluster-wide, sorted. It omits the keys of mysqld
// options (engine.options.*).
func SharedKeys() []string { return slices.Sorted(maps.Keys(shared)) }

// IsShared reports whether a key can be set cluster-wide.
func IsShared(key string) bool {
	_, option := optionKey(key)
	return option || shared[key] != nil
}

// SharedValue returns the value of a cluster-wide key as text, as it would be written in the file.
func (c *Config) SharedValue(key string) string {
	if name, ok := strings.CutPrefix(key, optionPrefix); ok {
		return c.option(name)
	}
	return fmt.Sprint(c.sharedField(key).Interface())
}

// Overlay returns a copy of the configuration in which the cluster-wide values replace the node's
// own values. The error is of type Faults, and lists all invalid keys, values and combinations.
// Even with an error, every value that could be parsed is applied to the result.
func (c Config) Overlay(values map[string]string) (Config, error) {
	k := &checker{bad: map[string]bool{}}
	for _, key := range slices.Sorted(maps.Keys(values)) {
		if name, ok := optionKey(key); ok {
			why, hint := optionFault(name, values[key])
			k.add(why == "", key, why, hint)
			c.setOption(name, values[key])
			continue
		}
		if shared[key] == nil {
			why, hint := WhyNotShared(key)
			k.add(false, key, why, hint)
			continue
		}
		if err := setText(c.sharedField(key).Addr().Interface(), values[key]); err != nil {
			k.add(false, key, err.Error(), "")
			k.bad[key] = true
		}
	}
	c.checkShared(k)
	slices.SortStableFunc(k.faults, func(a, b Fault) int { return strings.Compare(a.Key, b.Key) })
	return c, k.faults.orNil()
}

// WhyNotShared explains why a key cannot be set cluster-wide.
func WhyNotShared(key string) (why, hint string) {
	if IsRemoved(key) {
		return removedKeys[key].reason(), ""
	}
	if key == "consensus.heartbeat" || key == "consensus.clock_error" {
		return "cannot be changed while the cluster is running", "stop all members, change every configuration file, then start them"
	}
	option, isOption := strings.CutPrefix(key, optionPrefix)
	if fixedAtInit[option] {
		return "cannot be changed after the data directory is initialized", ""
	}
	if canonical, _ := mysqld.CommonOption(option); isOption && canonical != option {
		return "is not the canonical spelling", "write " + optionPrefix + canonical
	}
	if isOption || slices.Contains(keysOf(reflect.TypeFor[Config](), ""), key) {
		return "is a per-node setting", "use --set of 'phxsql deploy', or change the node's configuration file, then run 'phxsql rolling-restart'"
	}
	if !strings.Contains(key, ".") {
		return "unknown key", qualify(key)
	}
	if best := nearest(key, SharedKeys()); best != "" {
		return "unknown key", "did you mean \"" + best + "\"?"
	}
	return "unknown key", "'phxsql config show' lists the keys"
}

// qualify returns a hint for a key that was given without its section. The hint lists the full keys
// that the user may have meant.
func qualify(name string) string {
	var keys []string
	tables, sections := fieldsOf(reflect.ValueOf(new(Config)).Elem())
	for _, section := range sections {
		fields, _ := fieldsOf(tables[section])
		if key := strings.TrimPrefix(name, section+"_"); fields[key].IsValid() {
			keys = append(keys, strconv.Quote(section+"."+key))
		}
	}
	option, _ := mysqld.CommonOption(name)
	if key, dedicated := dedicatedKeys[option]; dedicated && len(keys) == 0 {
		keys = append(keys, strconv.Quote(key))
	}
	if len(keys) == 0 {
		return "for an option of mysqld, write " + optionPrefix + option + "; 'phxsql config show' lists the other keys"
	}
	return "did you mean " + strings.Join(keys, " or ") + "?"
}

func setText(field any, text string) error {
	if u, ok := field.(encoding.TextUnmarshaler); ok {
		return u.UnmarshalText([]byte(text))
	}
	if s, ok := field.(*string); ok {
		*s = text
		return nil
	}
	if b, ok := field.(*bool); ok {
		if text != "true" && text != "false" {
			return fmt.Errorf("%q is neither true nor false", text)
		}
		*b = text == "true"
		return nil
	}
	n, err := strconv.ParseUint(text, 10, 31)
	if err != nil {
		return fmt.Errorf("%q is not an integer", text)
	}
	*field.(*int) = int(n)
	return nil
}
