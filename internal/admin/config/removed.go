package config

import (
	"maps"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/platform/textfile"
)

// removedKeys has the keys that only earlier releases use, each with what happens in its place. A
// file, a variable or a cluster-wide value may still set such a key. It is ignored, so that an
// upgrade needs no change of the configuration.
var removedKeys = map[string]string{
	"engine.fulltext_rebuild_limit": "a node rebuilds all FULLTEXT indexes that may be damaged before it serves",
}

// IsRemoved reports whether a key is accepted only because an earlier release has used it.
func IsRemoved(key string) bool { return removedKeys[key] != "" }

func removedFault(key string) Fault {
	return Fault{key, "was removed and has no effect, because " + removedKeys[key], "delete the key"}
}

// Removed returns a warning for each removed key in a node's file or environment. The path may be
// empty. LoadNode reports the errors of the file.
func Removed(path string, environ []string) (warnings Faults) {
	text, _ := textfile.Read(path)
	values, _ := ValuesOf([]byte(text))
	for _, key := range slices.Sorted(maps.Keys(removedKeys)) {
		prefix := envPrefix + strings.ToUpper(strings.ReplaceAll(key, ".", "_")) + "="
		sets := func(variable string) bool { return strings.HasPrefix(variable, prefix) && variable != prefix }
		if values[key] != "" || slices.ContainsFunc(environ, sets) {
			warnings = append(warnings, removedFault(key))
		}
	}
	return warnings
}
