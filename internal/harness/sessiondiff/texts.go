package sessiondiff

import (
	"slices"
	"strings"
)

// Definitions returns the statements that create the objects and rows which Session.Queries uses.
func Definitions() []string {
	return slices.Concat(schema, readerSchema, programSchema(), []string{initialRows(1, 1)})
}

// Queries returns the texts that the session sends with COM_QUERY, for a test that has its own client.
func (s Session) Queries() (texts []string) {
	for _, c := range s.commands {
		if c.op == comQuery {
			texts = append(texts, strings.ReplaceAll(c.text, "$s", "1"))
		}
	}
	return texts
}
