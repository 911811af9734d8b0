package sqltext

import "math"

// reservedSince lists the words that became reserved after MySQL 5.7. It maps each word to the
// version that gave the word its new meaning as a keyword.
var reservedSince = map[string]int{
	"cube": 80001, "cume_dist": 80002, "dense_rank": 80002, "empty": 80004, "except": 80000, "first_value": 80002,
	"function": 80001, "grouping": 80001, "groups": 80002, "json_table": 80004, "lag": 80002, "last_value": 80002,
	"lateral": 80014, "lead": 80002, "nth_value": 80002, "ntile": 80002, "of": 80001, "over": 80002,
	"percent_rank": 80002, "rank": 80002, "recursive": 80001, "row": 80002, "row_number": 80002, "rows": 80002,
	"system": 80003, "window": 80002, "intersect": 80031,
	"manual": 80200, "parallel": 80200, "qualify": 80300, "tablesample": 80400,
	"library": 90200, "external": 90400, "sets": 90600,
}

// QuoteReserved quotes the identifiers that have become reserved words since the given server
// version (see ParseVersion). The text must be valid SQL for that server version.
func QuoteReserved(text string, mode Mode, version int) string {
	e := Editor{Text: text}
	for _, t := range NewlyReserved(Tokenize(text, mode), version, math.MaxInt) {
		e.Replace(Tokens{t}, "`"+t.Text+"`")
	}
	return e.String()
}

// NewlyReserved returns the unquoted identifiers that are valid in server version from, but are
// reserved words in server version to.
func NewlyReserved(s Tokens, from, to int) (words []Token) {
	for i, t := range s {
		since := reservedSince[t.Lower()]
		if t.Kind == Word && from < since && since <= to && !s.Is(i-1, ".", "@", "@@") && !isOldKeyword(s, i) {
			words = append(words, t)
		}
	}
	return words
}

// isOldKeyword reports whether token i is a keyword in syntax that MySQL 5.7 already had. For
// example, ROW became reserved only in 8.0, but 5.7 already had FOR EACH ROW. QuoteReserved must
// not quote such a keyword as if it were an identifier.
func isOldKeyword(s Tokens, i int) bool {
	switch s[i].Lower() {
	case "row":
		return s.Is(i-1, "each") || (s.Is(i+1, "(") && !s.Is(i-1, "table", "exists", "into", "key", "index", "references"))
	case "rows":
		return s.Is(i+1, "identified") || (s.Is(i-2, "ignore") && s.At(i-1).Kind == Number)
	case "cube":
		return s.Is(i-1, "with")
	case "function":
		return i == s.Object() || s.Is(i-1, "create", "show") || (s.Is(i-1, "alter", "drop", "on") && s.At(i+1).IsName() && !s.Match(0, "alter", "table"))
	}
	return false
}
