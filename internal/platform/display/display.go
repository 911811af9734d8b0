// Package display shortens and formats values for messages, logs and reports. It has no I/O.
package display

import (
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/dustin/go-humanize"
)

// ellipsis marks the end of a text that was truncated.
const ellipsis = "..."

// Prefix returns the longest prefix of s that has at most limit bytes and does not end inside a UTF-8
// sequence. Bytes that are not valid UTF-8 count as one character each.
func Prefix[T ~string](s T, limit int) T {
	if len(s) <= limit {
		return s
	}
	for start := limit - 1; start >= max(0, limit-utf8.UTFMax+1); start-- {
		if _, size := utf8.DecodeRuneInString(string(s[start:])); start+size > limit {
			return s[:start]
		}
	}
	return s[:limit]
}

// Clip returns s unchanged if s has at most limit bytes. Otherwise it truncates s with Prefix, and
// appends "...".
func Clip[T ~string](s T, limit int) T {
	if len(s) <= limit {
		return s
	}
	return Prefix(s, limit) + ellipsis
}

// ClipRunes is like Clip, but its limit is a number of characters.
func ClipRunes(s string, limit int) string {
	for offset := range s {
		if limit == 0 {
			return s[:offset] + ellipsis
		}
		limit--
	}
	return s
}

// List joins up to limit items with commas, and says how many it has omitted.
func List(items []string, limit int) string {
	if len(items) <= limit {
		return strings.Join(items, ", ")
	}
	return strings.Join(items[:limit], ", ") + " and " + strconv.Itoa(len(items)-limit) + " more"
}

// Count returns a number and a noun with a regular plural, such as "1 table" or "2 tables".
func Count[N int | int64 | uint64](n N, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// Size formats a number of bytes in binary units, such as KiB or MiB. Values below 10 are shown
// with one decimal place. A negative number, such as overdrawn free space, is shown as 0.
func Size(n int64) string { return humanize.IBytes(uint64(max(n, 0))) }

// ShellWord returns a word as it must be typed in a shell, with quotes if it needs them.
func ShellWord(s string) string {
	if s != "" && !strings.ContainsFunc(s, func(r rune) bool {
		return !strings.ContainsRune("_-.,:/+", r) && (r < '0' || r > '9') && (r < 'a' || r > 'z') && (r < 'A' || r > 'Z')
	}) {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}
