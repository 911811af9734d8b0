package config

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/proc"
	"github.com/phxsql/phxsql/internal/platform/zoneinfo"
)

// Ineffective returns a fault for each setting or environment variable that the node ignores or
// cannot honor. It also includes the faults that Discouraged finds. These faults do not prevent the
// node from starting.
func Ineffective(c *Config, environ []string) Faults {
	k := &checker{faults: ignoredVariables(environ)}
	b, defaults := c.Bootstrap, Default().Bootstrap
	requires := func(other string, present bool, set map[string]bool) {
		for _, key := range slices.Sorted(maps.Keys(set)) {
			k.add(present || !set[key], key, "has no effect without "+other, "set that too, or remove this key")
		}
	}
	requires("bootstrap.members", b.Members != "", map[string]bool{
		"bootstrap.user": b.User != defaults.User, "bootstrap.password_file": b.PasswordFile != "", "bootstrap.create_until": b.CreateUntil != "",
		"bootstrap.create_secret": b.CreateSecret,
	})
	requires("bootstrap.restore_from", b.RestoreFrom != "", map[string]bool{
		"bootstrap.restore_key_file": b.RestoreKeyFile != "", "bootstrap.restore_at": b.RestoreAt != "", "bootstrap.restore_cluster": b.RestoreCluster != "",
	})
	if at, err := c.Advertised(); err == nil && c.Advertise.Host != "" && b.Members == "" {
		used := slices.ContainsFunc(at.named(""), func(a namedAddress) bool { return hostOf(a.addr) == c.Advertise.Host })
		k.add(used, "advertise.host", "has no effect, because every address already has a host", "remove it, or set advertise.peer and the other addresses")
	}
	if path := c.Backup.CredentialsFile; path != "" {
		k.fault("backup.credentials_file", readable(path))
	}
	k.faults = append(k.faults, stagingFaults(c)...)
	memory := Size(proc.Memory())
	k.add(memory == 0 || c.Engine.BufferPoolSize < memory, "engine.buffer_pool_size",
		fmt.Sprintf("is %v, but only %v of memory are available", c.Engine.BufferPoolSize, memory>>20<<20), "use about half of the memory")
	values := map[string]string{"backup.target": c.Backup.Target, "bootstrap.restore_from": b.RestoreFrom}
	for name, value := range c.Engine.Options {
		values[optionPrefix+name] = value
		if zone := mysqld.ZoneName(name, value); zone != "" {
			k.add(zoneinfo.InTables(zone), optionPrefix+name, "has no effect, because there is no such time zone",
				"use a name such as Europe/Zurich, or an offset such as +01:00")
		}
	}
	return append(k.faults, Discouraged(values)...)
}

// Discouraged returns a fault for each value that an operator may not newly set, such as a backup
// target with access keys in its endpoint. If such a value is already in effect, the node tolerates
// it.
func Discouraged(values map[string]string) (faults Faults) {
	for _, key := range slices.Sorted(maps.Keys(values)) {
		if name, isOption := strings.CutPrefix(key, optionPrefix); isOption {
			if err := mysqld.CheckNewOption(name); err != nil {
				why, remedy := hint.Cut(strings.TrimPrefix(err.Error(), "set option "+name+": "))
				faults = append(faults, Fault{key, why, remedy})
			}
			faults = append(faults, Unenforced(map[string]string{name: values[key]})...)
		} else if t, _ := ParseTarget(values[key]); t.Bucket != nil && t.Bucket.Endpoint.User != nil {
			faults = append(faults, Fault{key, "the endpoint contains credentials, which are not used and would be displayed",
				"specify a file with the access keys in backup.credentials_file"})
		}
	}
	return faults
}

// otherVariables lists the PHXSQL_ environment variables that the program or its tests use for
// purposes other than configuration keys.
var otherVariables = []string{"CONFIG", "ENGINE", "DEBIAN_MIRROR", "DEBIAN_SNAPSHOT", "IMPORT_PASSWORD", "DEMO_DIR", "DRILL_CLOCK", "OLD_MYSQLD"}

// ignoredVariables returns a fault for each PhxSQL environment variable that is ignored because its
// name matches no configuration section. An unknown key within a known section is not reported
// here, because parsing already rejects it.
func ignoredVariables(environ []string) (faults Faults) {
	tables, _ := fieldsOf(reflect.ValueOf(new(Config)).Elem())
	for _, variable := range environ {
		name, value, _ := strings.Cut(variable, "=")
		rest, meant := strings.CutPrefix(strings.ToUpper(name), envPrefix)
		if !meant || value == "" || serviceLink.MatchString(variable) {
			continue
		}
		section, key := splitVariable(rest, tables)
		_, known := tables[section]
		used := (known && key != "") || slices.Contains(otherVariables, rest) || section == "test"
		if !used || !strings.HasPrefix(name, envPrefix) {
			faults = append(faults, Fault{name, "this variable has no effect", suggestVariable(rest)})
		}
	}
	return faults
}

// suggestVariable returns a hint that names the known environment variable most similar to a
// misspelled one. The argument is the misspelled name without the PHXSQL_ prefix. It may also lack
// the section: for DATA_DIR, the hint suggests PHXSQL_NODE_DATA_DIR.
func suggestVariable(given string) string {
	best, least := "", len(given)/4+2
	consider := func(name string, d int) {
		if d < least {
			best, least = name, d
		}
	}
	for _, name := range otherVariables {
		consider(name, distance(given, name))
	}
	tables, sections := fieldsOf(reflect.ValueOf(new(Config)).Elem())
	for _, section := range sections {
		_, keys := fieldsOf(tables[section])
		for _, key := range keys {
			name := strings.ToUpper(section + "_" + key)
			consider(name, min(distance(given, name), distance(given, strings.ToUpper(key))))
		}
	}
	if best == "" {
		return "variables have the form " + envPrefix + "SECTION_KEY; see 'phxsql config sample' for all keys"
	}
	return "did you mean " + envPrefix + best + "?"
}

func hostOf(addr string) string {
	host, _, _ := splitAddr(addr)
	return host
}
