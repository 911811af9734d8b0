package main

import (
	"fmt"
	"regexp"
	"strings"
)

// skips holds the skipped tests, grouped by reason.
type skips []skipGroup

type skipGroup struct {
	reason string // without the source position
	first  string // the first test, and its output
	others int
}

var sourcePosition = regexp.MustCompile(`\S+\.go:\d+: `)

func (s *skips) add(test, output string) {
	reason := strings.TrimSpace(sourcePosition.ReplaceAllString(output, ""))
	s.addGroup(skipGroup{reason: reason, first: test + "\n" + output})
}

func (s *skips) addGroup(added skipGroup) {
	for i := range *s {
		if group := &(*s)[i]; group.reason == added.reason {
			group.others += 1 + added.others
			return
		}
	}
	*s = append(*s, added)
}

// String names the first test of each group, and counts the others.
func (s *skips) String() string {
	var b strings.Builder
	for _, group := range *s {
		b.WriteString("SKIP  " + group.first)
		if group.others > 0 {
			fmt.Fprintf(&b, "    and %d more for the same reason\n", group.others)
		}
	}
	return b.String()
}
