package sqltext

import "strings"

// optionModifiers are the prefixes that turn an option on or off, set its maximum, or turn its
// errors into warnings. See "Program Option Modifiers" in the MySQL manual.
var optionModifiers = []string{"loose_", "skip_", "disable_", "enable_", "maximum_"}

// CanonicalOption returns the name of a mysqld option or system variable in lowercase, with underscores
// and without modifiers, so that all its spellings are equal.
func CanonicalOption(name string) string {
	name = strings.ReplaceAll(strings.ToLower(name), "-", "_")
	for {
		rest := name
		for _, modifier := range optionModifiers {
			rest = strings.TrimPrefix(rest, modifier)
		}
		if rest == name {
			return name
		}
		name = rest
	}
}
