package config

import (
	"fmt"
	"strings"
)

// lookalikes lists the characters that word processors and web pages substitute for ASCII
// characters. Each group of characters has a hint for the error message.
var lookalikes = []struct{ chars, hint string }{
	{"“”„‟«»″", `typographic quotes: use "..."`},
	{"‘’‚‛′", "typographic quotes: use '...'"},
	{"\u00a0\u2007\u202f\u3000", "a non-breaking or other special space, as copied from web pages: use a plain space"},
	{"\u200b\u200c\u200d\u2060\ufeff", "an invisible character: retype the line"},
	{"＝：．，＂", "full-width characters: use half-width = . , \""},
	{"–—−", "a long dash: use -"},
}

// syntaxHint guesses the mistake in a line that is not valid TOML.
func syntaxHint(text string, line int, reason string) string {
	lines := strings.Split(text, "\n")
	if line < 1 || line > len(lines) {
		return "the file is not valid TOML"
	}
	at := strings.TrimSpace(lines[line-1])
	for _, l := range lookalikes {
		if strings.ContainsAny(at, l.chars) {
			return "the line has " + l.hint
		}
	}
	key, value, colon := strings.Cut(at, ":")
	switch {
	case strings.Contains(reason, "already been defined"):
		return "remove one of the two"
	case strings.HasPrefix(at, "```"):
		return "remove this line, which is Markdown syntax"
	case strings.HasPrefix(at, ";") || strings.HasPrefix(at, "//"):
		return "a comment begins with #"
	case colon && !strings.ContainsAny(key, "= \"'"):
		if value = strings.TrimSpace(value); value == "" {
			return fmt.Sprintf("this is YAML syntax; use [%s]", key)
		}
		return fmt.Sprintf("this is YAML syntax; use %s = %s", key, value)
	}
	if _, value, assigned := strings.Cut(at, "="); assigned && strings.Trim(value, " \t") == "" {
		return `an empty value is ""`
	} else if assigned && !strings.ContainsAny(value, `"'`) {
		return "strings, sizes and durations must be quoted"
	}
	return "the file is not valid TOML"
}
