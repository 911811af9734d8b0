package main

import (
	"fmt"
	"io"
	"unicode"
	"unicode/utf8"
)

// escaper keeps names, statements and values from controlling the reader's terminal. It writes
// control characters other than newline and tab, including those that change the direction of text,
// as \uXXXX, which keeps their meaning inside JSON.
type escaper struct{ w io.Writer }

func (e escaper) Write(p []byte) (int, error) {
	out := make([]byte, 0, len(p))
	for rest := p; len(rest) > 0; {
		r, n := utf8.DecodeRune(rest)
		if unicode.In(r, unicode.Cc, unicode.Bidi_Control, unicode.Zl, unicode.Zp) && r != '\n' && r != '\t' {
			out = fmt.Appendf(out, `\u%04x`, r)
		} else {
			out = append(out, rest[:n]...)
		}
		rest = rest[n:]
	}
	if _, err := e.w.Write(out); err != nil {
		return 0, err
	}
	return len(p), nil
}

// unescaped returns the writer behind an escaper, for other programs and for screen control.
func unescaped(w io.Writer) io.Writer {
	if e, ok := w.(escaper); ok {
		return e.w
	}
	return w
}
