package charset

import (
	"fmt"
	"strings"
)

// Assignment is a code of a character set, and its character.
type Assignment struct {
	Code      string
	Character rune
}

// HasTable reports whether a character set needs a file in the directory tables.
func HasTable(name string) bool { return unicodeCodecs[name] == nil }

// FormatTable returns the file for the assignments, which are ordered by size and then by code.
func FormatTable(all []Assignment) string {
	const longestString, shortestRange = 32, 16
	follows := func(i int) bool {
		previous, _ := codeOf(all[i-1].Code)
		c, _ := codeOf(all[i].Code)
		return c == previous+1
	}
	// ranges[i] is the number of assignments from i on that have consecutive codes and characters.
	ranges := make([]int, len(all))
	for i := len(all) - 1; i >= 0; i-- {
		ranges[i] = 1
		if i+1 < len(all) && follows(i+1) && all[i+1].Character == all[i].Character+1 {
			ranges[i] += ranges[i+1]
		}
	}
	var b strings.Builder
	for i := 0; i < len(all); {
		first := all[i]
		if ranges[i] >= shortestRange {
			i += ranges[i]
			fmt.Fprintf(&b, "%X %U..%U\n", first.Code, first.Character, all[i-1].Character)
			continue
		}
		characters := []rune{first.Character}
		for i++; i < len(all) && follows(i) && ranges[i] < shortestRange && len(characters) < longestString; i++ {
			characters = append(characters, all[i].Character)
		}
		fmt.Fprintf(&b, "%X %q\n", first.Code, string(characters))
	}
	return b.String()
}
