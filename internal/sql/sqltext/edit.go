package sqltext

import (
	"cmp"
	"slices"
	"strings"
)

// Editor collects changes to a text. Positions and tokens always refer to the original text.
type Editor struct {
	Text string

	edits []edit
}

type edit struct {
	from, to int
	with     string
}

// ReplaceRange replaces a range of bytes. Any other edit that begins inside this range is
// discarded.
func (e *Editor) ReplaceRange(from, to int, with string) {
	e.edits = append(e.edits, edit{from, to, with})
}

// Replace replaces one or more consecutive tokens. It keeps the comments between them, so that no
// /*! is separated from its closing */.
func (e *Editor) Replace(tokens Tokens, with string) {
	e.ReplaceRange(tokens[0].From, tokens[0].To(), with)
	e.Remove(tokens[1:])
}

// Remove deletes tokens, each with the space before it.
func (e *Editor) Remove(tokens Tokens) {
	for _, t := range tokens {
		e.ReplaceRange(len(strings.TrimSuffix(e.Text[:t.From], " ")), t.To(), "")
	}
}

// InsertAfter adds a space and text after a token.
func (e *Editor) InsertAfter(t Token, text string) { e.ReplaceRange(t.To(), t.To(), " "+text) }

// String returns the changed text. It adds a space wherever a change would join two words.
func (e *Editor) String() string {
	if len(e.edits) == 0 {
		return e.Text
	}
	slices.SortStableFunc(e.edits, func(a, b edit) int {
		// Among edits at the same position, insertions come first, followed by the longest
		// replacement.
		return cmp.Or(a.from-b.from, min(a.to-a.from, 1)-min(b.to-b.from, 1), b.to-a.to)
	})
	var out []byte
	at := 0
	for _, c := range e.edits {
		if c.from >= at {
			out, at = appendSeparated(appendSeparated(out, e.Text[at:c.from]), c.with), c.to
		}
	}
	return string(appendSeparated(out, e.Text[at:]))
}

func appendSeparated(b []byte, text string) []byte {
	if len(b) > 0 && text != "" && wordBytes[b[len(b)-1]] && wordBytes[text[0]] {
		b = append(b, ' ')
	}
	return append(b, text...)
}
