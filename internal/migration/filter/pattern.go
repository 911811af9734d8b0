package filter

import (
	"errors"
	"strings"
)

type pattern struct{ schema, table glob }

// glob holds the literal parts of a name pattern; a wildcard separates each from the next.
type glob []string

func parse(text string) (pattern, error) {
	schema, rest, err := parseGlob(text)
	if err != nil || rest == "" {
		return pattern{schema, glob{"", ""}}, err
	}
	table, rest, err := parseGlob(rest[1:])
	if err == nil && rest != "" {
		err = errors.New("expected db or db.table; quote a name that contains a period with backticks")
	}
	return pattern{schema, table}, err
}

// parseGlob parses a name pattern up to the first unquoted period. It also returns the remaining
// text, starting with that period.
func parseGlob(text string) (g glob, rest string, err error) {
	for part := ""; ; {
		end := strings.IndexAny(text, "`*., ")
		if end < 0 {
			end = len(text)
		}
		part, text = part+text[:end], text[end:]
		switch {
		case text == "" || text[0] == '.':
			if len(g) == 0 && part == "" {
				return nil, "", errors.New("a name is empty")
			}
			return append(g, part), text, nil
		case text[0] == '*':
			g = append(g, part)
			part = ""
			text = text[1:]
		case text[0] == '`':
			quoted, after, closed := strings.Cut(text[1:], "`")
			if !closed {
				return nil, "", errors.New("a backtick is not closed")
			}
			part, text = part+quoted, after
			if strings.HasPrefix(after, "`") {
				part += "`"
			}
		default:
			return nil, "", errors.New("give one pattern per option; quote a name that contains a comma or space with backticks")
		}
	}
}

func (g glob) matches(name string) bool {
	name, ok := strings.CutPrefix(name, g[0])
	if !ok || len(g) == 1 {
		return ok && name == ""
	}
	for _, part := range g[1 : len(g)-1] {
		if _, name, ok = strings.Cut(name, part); !ok {
			return false
		}
	}
	return strings.HasSuffix(name, g[len(g)-1])
}

func (g glob) matchesAll() bool { return len(g) > 1 && strings.Join(g, "") == "" }
