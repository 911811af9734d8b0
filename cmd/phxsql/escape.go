package main

import (
	"fmt"
	"io"
	"unicode"
	"unicode/utf8"
)

// escaper is a writer that keeps untrusted text, such as table names and SQL, from sending control
// sequences to the user's terminal. It replaces control characters with \uXXXX, which is also valid
// in JSON. Characters that change the text direction are escaped too; newlines and tabs are not.
// Callers must not split a UTF-8 character between two writes.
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

// unescaped returns the writer that w wraps if w is an escaper, and otherwise w itself. Use it for
// output that must not be escaped: terminal control sequences and the output of other programs.
func unescaped(w io.Writer) io.Writer {
	if e, ok := w.(escaper); ok {
		return e.w
	}
	return w
}
