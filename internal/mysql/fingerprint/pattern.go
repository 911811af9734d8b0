package fingerprint

import (
	"bytes"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/phxsql/phxsql/internal/mysql/sqltext"
)

// Pattern selects statements by their fingerprints. It is either a whole fingerprint, or a prefix
// followed by " ...", which matches every fingerprint with that prefix.
type Pattern string

const ellipsis = " ..."

// Matches reports whether a fingerprint matches the pattern.
func (p Pattern) Matches(fingerprint []byte) bool {
	start, open := strings.CutSuffix(string(p), ellipsis)
	if !open || len(fingerprint) <= len(start) {
		return string(fingerprint) == start
	}
	return fingerprint[len(start)] == ' ' && string(fingerprint[:len(start)]) == start
}

// abbreviations expands the abbreviations in digest texts to SQL, such as "(...)" to "(?, ?)". An
// abbreviation that begins with a shorter one is listed before the shorter one.
var abbreviations = strings.NewReplacer(
	"(...) /* , ... */", "(?, ?), (?, ?)", "(?) /* , ... */", "(?), (?)", "(...)", "(?, ?)", "?, ...", "?, ?", "(_charset)", "")

// Parse returns the pattern of one statement, with or without literals, or of a digest text. If the
// text ends with three dots, the pattern matches every statement that begins in that way.
func Parse(text string) (Pattern, error) {
	if !utf8.ValidString(text) {
		return "", errors.New("the statement is not valid UTF-8")
	}
	text, open := strings.CutSuffix(strings.TrimSpace(abbreviations.Replace(strings.TrimPrefix(text, "\ufeff"))), "...")
	lexer := sqltext.NewLexer(text, sqltext.Mode{})
	f, _ := read(&lexer, nil)
	switch {
	case lexer.Next().Kind != sqltext.End:
		return "", errors.New("the text has more than one statement")
	case lexer.Unterminated():
		return "", errors.New("the statement ends inside a string, a quoted name or a comment")
	case len(f) > MaxLength:
		return "", fmt.Errorf("the statement has more than %d bytes without its literals; give its beginning, followed by three dots", MaxLength)
	}
	if open { // in a prefix, drop the tokens after the last name, because their form depends on how the statement continues
		f = bytes.TrimRight(f, " ?@(),+-<")
	}
	if f = bytes.TrimSpace(f); len(f) == 0 {
		return "", errors.New("the statement is empty")
	}
	if open {
		f = append(f, ellipsis...)
	}
	return Pattern(f), nil
}

// digestSize is the default of max_digest_length. MySQL truncates a digest text at the first token
// that does not fit into that many bytes. maxTokenSize is the size of the largest token, a name of
// 64 characters.
const digestSize, maxTokenSize = 1024, 4 + 64

var (
	// singleTokens prepares a digest text so that its tokens can be counted as MySQL counts them.
	// MySQL stores notations such as "(...)" as a single token, so each of them becomes "?". The
	// comment "/* , ... */", which marks repeated rows, is not a separate token and is removed.
	singleTokens = strings.NewReplacer("(...)", "?", "(?)", "?", "?, ...", "?", "(_charset)", "?", "/*+", "?", "*/", "?", "/* , ... */", "")
	// lostName matches the places where a digest text misrepresents a name. MySQL does not escape a
	// backtick inside a name, and prints dots in place of a name of more than 64 characters.
	lostName = regexp.MustCompile("[^ @]`[^ @]|[^,] \\.{3}|[^?*] , \\.{3}[^ ]")
)

// ParseDigestText is like Parse, for a digest text from the Performance Schema. Set cut to true if
// the caller has truncated the text. If the text is truncated, or MySQL may have truncated it, the
// pattern matches every statement that begins with the text.
func ParseDigestText(text string, cut bool) (Pattern, error) {
	if lostName.MatchString(text) {
		return "", errors.New("the digest text does not show a very long name, or a name with a backtick; give the statement itself")
	}
	size := 0
	for _, t := range sqltext.Tokenize(singleTokens.Replace(text), sqltext.Mode{}) {
		size += 2
		if t.Kind == sqltext.Quoted {
			size += 2 + len(t.Value())
		}
	}
	if t := sqltext.Head(text, sqltext.Mode{}, 3); t.Is(0, "prepare", "execute", "deallocate") && len(t) == 3 &&
		t[1].Kind != sqltext.Quoted && !t.Is(1, "prepare") && (!t.Is(2, "using", "from") || t.Is(1, "delete")) {
		text = text[t[1].From:] // MySQL 9 puts these words before the text of a prepared statement
	}
	if !cut && size+maxTokenSize <= digestSize {
		return Parse(text)
	}
	// The text may have been truncated inside a token. Drop the last token, and keep the rest only
	// up to its last name or keyword.
	tokens := sqltext.Tokenize(text, sqltext.Mode{})
	for i := len(tokens) - 2; i >= 0; i-- {
		if tokens[i].IsName() && !tokens[i].Is("_charset") {
			return Parse(text[:tokens[i].To()] + ellipsis)
		}
	}
	return "", errors.New("too little of the statement is known")
}
