package config

import (
	"reflect"
	"slices"
	"strings"
)

// didYouMean suggests a correction for an unknown key. It first looks for a similar key in the same
// TOML table, and then for a key with exactly the same name in any table.
func didYouMean(key, prefix string, names []string) string {
	if i := slices.IndexFunc(names, func(n string) bool { return strings.EqualFold(n, key) }); i >= 0 {
		return "write \"" + prefix + names[i] + "\""
	}
	if best := nearest(key, names); best != "" {
		return "did you mean \"" + prefix + best + "\"?"
	}
	for _, full := range keysOf(reflect.TypeFor[Config](), "") {
		if strings.HasSuffix(full, "."+key) {
			return "did you mean \"" + full + "\"?"
		}
	}
	return "see 'phxsql config sample' for all keys"
}

// nearest returns the name that is most similar to key, or "" if none is similar.
func nearest(key string, names []string) string {
	best, dist := "", len(key)/3+2
	for _, n := range names {
		if d := distance(key, n); d < dist {
			best, dist = n, d
		}
	}
	return best
}

// keysOf returns the full names of all sections and keys that the struct type t defines, such as
// consensus and consensus.lease.
func keysOf(t reflect.Type, prefix string) (keys []string) {
	for f := range t.Fields() {
		name := prefix + f.Tag.Get("toml")
		keys = append(keys, name)
		if f.Type.Kind() == reflect.Struct {
			keys = append(keys, keysOf(f.Type, name+".")...)
		}
	}
	return keys
}

// distance returns the Levenshtein distance between two words.
func distance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		prev := row[0]
		row[0] = i + 1
		for j := range len(b) {
			cost := prev
			if a[i] != b[j] {
				cost++
			}
			prev = row[j+1]
			row[j+1] = min(cost, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(b)]
}
