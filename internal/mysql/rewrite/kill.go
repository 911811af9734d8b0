package rewrite

import "strconv"

// Kill reads KILL [CONNECTION | QUERY] number, if the text is that and nothing else.
func Kill(text string) (number uint32, query, ok bool) {
	l := lexer{text: text}
	one, more := l.statement()
	if more {
		if _, more = l.next(); more {
			return 0, false, false
		}
	}
	if !one.is(0, "kill") {
		return 0, false, false
	}
	at := 1
	if one.is(1, "connection", "query") {
		query = one.is(1, "query")
		at++
	}
	if len(one.tokens) != at+1 || one.tokens[at].kind != word {
		return 0, false, false
	}
	n, err := strconv.ParseUint(one.tokens[at].text, 10, 32)
	return uint32(n), query, err == nil
}
