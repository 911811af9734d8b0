package sqltext

import "strings"

// Name quotes an identifier in UTF-8.
func Name(name string) string { return Mode{}.Name(name) }

// Text quotes a string in UTF-8 for sessions without NO_BACKSLASH_ESCAPES.
func Text(text string) string { return Mode{}.Text(text) }

// TextList quotes strings as Text does, and separates them with commas.
func TextList(texts []string) string {
	quoted := make([]string, len(texts))
	for i, text := range texts {
		quoted[i] = Text(text)
	}
	return strings.Join(quoted, ", ")
}

// Name quotes an identifier for a session in this mode.
func (m Mode) Name(name string) string { return m.quote(name, '`', false) }

// Text quotes a string for a session in this mode.
func (m Mode) Text(text string) string { return m.quote(text, '\'', !m.NoBackslashEscapes) }

func (m Mode) quote(text string, quote byte, escapes bool) string {
	var b strings.Builder
	b.Grow(len(text) + 2)
	b.WriteByte(quote)
	for text != "" {
		if c := text[0]; c == quote || (c == '\\' && escapes) {
			b.WriteByte(c)
		}
		n := m.Encoding.Width(text)
		b.WriteString(text[:n])
		text = text[n:]
	}
	b.WriteByte(quote)
	return b.String()
}
