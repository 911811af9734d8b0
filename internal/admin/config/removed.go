package config

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/platform/textfile"
)

// A stored configuration can have what only an earlier release implements. If ignoring that is safe,
// it is ignored, so that an upgrade needs no change of the configuration; see removedKeys. What has
// protected something is never ignored; see RemovedOptions.

// removal describes a key, or one value of a key, that is accepted and has no effect.
type removal struct {
	value   string // in TOML syntax; empty if the whole key was removed
	instead string // what happens in its place
}

var removedKeys = map[string]removal{
	"engine.fulltext_rebuild_limit": {instead: "a node rebuilds all FULLTEXT indexes that may be damaged before it serves"},
	"engine.performance_schema":     {value: "false", instead: `several guarantees need the Performance Schema; the node uses "lean"`},
}

func (r removal) reason() string {
	reason := "was removed and has no effect, because " + r.instead
	if r.value != "" {
		return "the value " + r.value + " " + reason
	}
	return reason
}

// sampledReads matches proxy.reads in a copy of an earlier release's sample file, whose default was
// "any". Below the sample's own comment, that line is not the operator's choice of stale reads.
var sampledReads = regexp.MustCompile(`(?m)^(#.*"500ms"(?:, is the maximum staleness|: no older than that)\.\r?\n)reads = "any"`)

// withoutSampledDefaults blanks such a line, and keeps the numbers of the others.
func withoutSampledDefaults(text string) string { return sampledReads.ReplaceAllString(text, "$1") }

// IsRemoved reports whether a key is accepted only because an earlier release has used it.
func IsRemoved(key string) bool {
	r, listed := removedKeys[key]
	return listed && r.value == ""
}

// Edit returns the instruction to delete a key from the place in which it is stored.
type Edit func(key string) string

// EditOfCluster is the Edit for a cluster-wide value.
func EditOfCluster(key string) string { return "run 'phxsql config unset " + key + "'" }

// EditOfNode returns the Edit for a node with the given file and environment.
func EditOfNode(file string, environ []string) Edit {
	return func(key string) string {
		if name, _ := variableOf(key, environ); name != "" {
			return "unset the variable " + name
		}
		dot := strings.LastIndex(key, ".")
		return "delete " + key[dot+1:] + " from the table [" + key[:dot] + "] of " + file
	}
}

// variableOf returns the environment variable that sets a key. The name is empty if there is none.
func variableOf(key string, environ []string) (name, value string) {
	for _, variable := range environ {
		name, value, _ := strings.Cut(variable, "=")
		if rest, ours := strings.CutPrefix(name, envPrefix); ours && strings.EqualFold(rest, strings.ReplaceAll(key, ".", "_")) {
			return name, value
		}
	}
	return "", ""
}

// Removed returns a warning for each removed key or value in a node's file or environment. The path
// may be empty. LoadNode reports the errors of the file.
func Removed(path string, environ []string) Faults {
	text, _ := textfile.Read(path)
	stored, _ := ValuesOf([]byte(text))
	values := Values{}
	maps.Copy(values, stored)
	environ = slices.DeleteFunc(slices.Clone(environ), func(variable string) bool { return strings.HasSuffix(variable, "=") })
	for key := range removedKeys {
		if name, value := variableOf(key, environ); name != "" {
			values.Put(key, value)
		}
	}
	warnings := values.Removed(EditOfNode(path, environ))
	if sampledReads.MatchString(text) {
		warnings = append(warnings, Fault{"proxy.reads", `the value "any" comes from the sample file of an earlier release, and has no effect`,
			EditOfNode(path, nil)("proxy.reads") + "; to allow stale reads, run 'phxsql config set proxy.reads any'"})
	}
	return warnings
}

// Removed returns a warning for each removed key or value.
func (v Values) Removed(edit Edit) (warnings Faults) {
	for _, key := range slices.Sorted(maps.Keys(removedKeys)) {
		if r := removedKeys[key]; v[key] != "" && (r.value == "" || r.value == v[key]) {
			warnings = append(warnings, Fault{key, r.reason(), edit(key)})
		}
	}
	return warnings
}

// RemovedOptions returns a fault for each TLS option that only mysqld could enforce, which never
// terminates the TLS of clients. Ignoring such an option would admit clients that it should refuse: without
// ssl_crlpath, for example, those with revoked certificates. A node therefore does not start with one in
// its own configuration, and refuses clients while the cluster's settings have one.
func RemovedOptions(options map[string]string, edit Edit) (faults Faults) {
	for _, f := range Unenforced(options) {
		// Of tls_version, the proxy applies the valid items.
		if plain := mysqld.NormalizeOption(strings.TrimPrefix(f.Key, optionPrefix)); !mysqld.IsTLSOption(plain) || plain == "tls_version" {
			continue
		}
		remedy := edit(f.Key)
		if instead := strings.TrimLeft(strings.TrimPrefix(f.Hint, "remove it"), "; "); instead != "" {
			remedy += "; " + instead
		}
		faults = append(faults, Fault{f.Key, "needs TLS passthrough, which was removed: " + f.Reason, remedy})
	}
	return faults
}
