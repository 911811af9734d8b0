package config

import (
	"encoding"
	"os"
	"reflect"
	"regexp"
	"strconv"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/proc"
)

// envPrefix begins the name of every configuration variable. The section and the key follow, as in
// PHXSQL_NODE_DATA_DIR.
const envPrefix = "PHXSQL_"

// serviceLink matches the variables that Kubernetes and Docker set for each service. A service named
// phxsql-admin yields PHXSQL_ADMIN_PORT, for example.
var serviceLink = regexp.MustCompile(`^\w+_(PORT=(tcp|udp|sctp)://|PORT_\d+_(TCP|UDP|SCTP)(_[A-Z]+)?=|SERVICE_(HOST|PORT(_\w+)?)=)`)

// LoadNode returns the configuration of this machine's node. It reads the file, unless path is
// empty, and then applies environment variables. If bootstrap.members is set, the node ID comes
// from the data directory. The ID is 0 if the directory records none yet.
func LoadNode(path string) (Config, error) {
	c, err := load(path, os.Environ(), Size(proc.MemoryLimit()))
	if err != nil || c.Bootstrap.Members == "" {
		return c, err
	}
	c.adoptListedName()
	c.Node.ID, err = datadir.Owner(c.Node.DataDir)
	return c, err
}

// InEnvironment reports whether environment variables configure a node, so that no configuration
// file is needed.
func InEnvironment() bool {
	return os.Getenv(envPrefix+"NODE_ID") != "" || os.Getenv(envPrefix+"BOOTSTRAP_MEMBERS") != ""
}

// bufferPoolWithin returns the buffer pool size that fits a memory limit. The remaining memory is
// left for sessions, the agent and the temporary mysqld of a test restore.
func bufferPoolWithin(limit Size) Size {
	const step, reserved = 128 << 20, 1 << 30
	return max((limit-reserved)/3*2/step, 1) * step
}

// environment applies the environment variables of the form PHXSQL_SECTION_KEY to a configuration.
// It skips variables that name no known section, such as PHXSQL_CONFIG. An empty variable counts as
// unset, unless it sets a mysqld option.
func (b *binder) environment(environ []string, c *Config) {
	tables, _ := fieldsOf(reflect.ValueOf(c).Elem())
	for _, variable := range environ {
		name, value, _ := strings.Cut(variable, "=")
		rest, ours := strings.CutPrefix(name, envPrefix)
		section, key := splitVariable(rest, tables)
		table, known := tables[section]
		if !ours || !known || key == "" || serviceLink.MatchString(variable) {
			continue
		}
		if option, ok := strings.CutPrefix(section+"."+key, "engine.options_"); ok {
			c.Engine.Options[option] = value
			continue
		}
		if value == "" {
			continue
		}
		fields, _ := fieldsOf(table)
		first := len(b.faults)
		b.table(section+".", map[string]any{key: typed(value, fields[key])}, table)
		for i := range b.faults[first:] {
			b.faults[first+i].Reason += ", in " + name
		}
	}
}

// splitVariable splits the name of an environment variable, without its prefix, into a section and a key.
func splitVariable(name string, tables map[string]reflect.Value) (section, key string) {
	section, key, _ = strings.Cut(strings.ToLower(name), "_")
	if word, after, _ := strings.Cut(key, "_"); tables[section+"_"+word].IsValid() { // the section's name has two words
		return section + "_" + word, after
	}
	return section, key
}

// typed converts the text of an environment variable to the TOML type of a field, such as "true" to
// a bool. If the conversion fails, typed returns the text unchanged. The type error is then
// reported when the value is assigned to the field.
func typed(text string, field reflect.Value) any {
	if !field.IsValid() {
		return text
	}
	kind := field.Kind()
	switch field.Addr().Interface().(type) {
	case *mysqld.PerformanceSchema:
		kind = reflect.Bool
	case encoding.TextUnmarshaler:
		return text
	}
	switch kind {
	case reflect.Bool:
		if v, err := strconv.ParseBool(text); err == nil {
			return v
		}
	case reflect.Int, reflect.Uint64:
		if v, err := strconv.ParseInt(text, 10, 64); err == nil {
			return v
		}
	case reflect.Float64:
		if v, err := strconv.ParseFloat(text, 64); err == nil {
			return v
		}
	}
	return text
}
