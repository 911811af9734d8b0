package sqltext

import "strings"

var patternEscapes = strings.NewReplacer(`\`, `\\`, `_`, `\_`, `%`, `\%`)

// Pattern returns the pattern of LIKE that matches only the given text.
func Pattern(text string) string { return patternEscapes.Replace(text) }
