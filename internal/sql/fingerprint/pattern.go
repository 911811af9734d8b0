package fingerprint

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Pattern selects statements by their fingerprints. It has one of these forms:
//
//	select a from t            an exact fingerprint
//	select a from ...          the beginning of one
//	select a ... from t #HASH  both ends of a long general fingerprint, and its SHA-256 hash
type Pattern string

const (
	ellipsis = " ..."
	// shownLength is how many bytes of each end of a long fingerprint its pattern has, at most.
	shownLength = 400
)

var hashedPattern = regexp.MustCompile(`(?s)^(.*?) \.\.\. .* #([0-9a-f]{64})$`)

// IsHashed reports whether the pattern has the third form.
func (p Pattern) IsHashed() bool { return hashedPattern.MatchString(string(p)) }

func hashOf(fingerprint []byte) string {
	sum := sha256.Sum256(fingerprint)
	return hex.EncodeToString(sum[:])
}

// Digest returns a hash of the pattern in the format of MySQL's digests.
func (p Pattern) Digest() string {
	m := p.Matcher()
	if m.hash != "" {
		return m.hash
	}
	return hashOf([]byte(m.general))
}

// Digest returns the same hash as Pattern.Digest of the statement's pattern.
func (s Statement) Digest() string { return hashOf(s.General) }

// Matcher is a Pattern that is prepared for comparisons.
type Matcher struct {
	exact, general string
	open           bool // exact and general are prefixes
	hash           string
}

// Matcher prepares the pattern for comparisons.
func (p Pattern) Matcher() Matcher {
	if parts := hashedPattern.FindStringSubmatch(string(p)); parts != nil {
		return Matcher{general: parts[1], hash: parts[2]}
	}
	exact, open := strings.CutSuffix(string(p), ellipsis)
	lexer := sqltext.NewLexer(exact, sqltext.Mode{})
	s, _ := readBoth(&lexer, nil)
	return Matcher{exact: exact, general: string(s.General), open: open}
}

// Matches reports whether a statement matches the pattern.
func (m Matcher) Matches(s Statement) bool {
	switch {
	case m.hash != "":
		return begins(s.General, m.general) && hashOf(s.General) == m.hash
	case m.open:
		return begins(s.Exact, m.exact) || begins(s.General, m.general)
	}
	return string(s.Exact) == m.exact || string(s.General) == m.general
}

// begins reports whether a fingerprint begins with the tokens of start.
func begins(fingerprint []byte, start string) bool {
	n := len(start)
	return len(fingerprint) >= n && string(fingerprint[:n]) == start && (len(fingerprint) == n || fingerprint[n] == ' ')
}

// abbreviations expands the abbreviations in digest texts to SQL, such as "(...)" to "(?, ?)". An
// abbreviation that begins with a shorter one is listed before the shorter one.
var abbreviations = strings.NewReplacer(
	"(...) /* , ... */", "(?, ?), (?, ?)", "(?) /* , ... */", "(?), (?)", "(...)", "(?, ?)", "?, ...", "?, ?", "(_charset)", "",
	"), ...)", "))", " IS ! NULL", " IS NOT NULL")

// Parse returns the pattern of one statement, with or without literals, or of a digest text. If the
// text ends with three dots, the pattern matches every statement that begins in that way. Parse rejects
// a text that evidently is not what a client sends.
func Parse(text string) (Pattern, error) {
	if !utf8.ValidString(text) {
		return "", errors.New("the statement is not valid UTF-8")
	}
	if p := Pattern(text); len(p) <= MaxLength && p.IsHashed() {
		return p, nil
	}
	if strings.HasSuffix(strings.TrimSpace(text), "…") {
		return "", errShortened
	}
	text, open := strings.CutSuffix(strings.TrimSpace(abbreviations.Replace(strings.TrimPrefix(text, "\ufeff"))), "...")
	mode, err := guessMode(text)
	if err != nil {
		return "", err
	}
	lexer := sqltext.NewLexer(text, mode)
	s, _ := readBoth(&lexer, nil)
	switch {
	case lexer.Next().Kind != sqltext.End:
		return "", errors.New("the text has more than one statement")
	case lexer.Unterminated():
		return "", errors.New("the statement ends inside a string, a quoted name or a comment")
	case bytes.IndexByte(s.Exact, 0) >= 0:
		return "", errors.New("the statement has a NUL character outside a string")
	case len(s.Exact) > MaxLength && open:
		return "", fmt.Errorf("the beginning of a statement may have at most %d bytes without its literals", MaxLength)
	}
	f := s.Exact
	if open { // in a prefix, drop the tokens after the last name, because their form depends on how the statement continues
		f = bytes.TrimRight(f, " ?@(),+-<")
	}
	if len(f) == 0 {
		return "", errors.New("the statement is empty")
	}
	if err := checkSyntax(sqltext.Tokenize(text, mode), open); err != nil {
		return "", err
	}
	if open {
		return Pattern(f) + ellipsis, nil
	}
	return s.Pattern(), nil
}

// Pattern returns the pattern that matches the statement.
func (s Statement) Pattern() Pattern {
	if len(s.Exact) > MaxLength {
		return hashed(s.General)
	}
	return Pattern(s.Exact)
}

// hashed returns the pattern for a long general fingerprint.
func hashed(f []byte) Pattern {
	n := min(len(f)/2, shownLength)
	head, tail := f[:n], f[len(f)-n:]
	head = head[:max(0, bytes.LastIndexByte(head, ' '))]
	tail = tail[bytes.IndexByte(tail, ' ')+1:]
	if len(head) == 0 {
		head, _, _ = bytes.Cut(f, []byte(" "))
	}
	return Pattern(fmt.Sprintf("%s%s %s #%s", head, ellipsis, bytes.ToValidUTF8(tail, nil), hashOf(f)))
}

// DefaultDigestSize is the default of max_digest_length. MySQL truncates a digest at the first token that
// does not fit into that many bytes.
const DefaultDigestSize = 1024

// maxTokenSize is the size of the largest token in a digest, a name of 64 characters.
const maxTokenSize = 4 + 64

// ErrTruncated means that a digest may stand for all statements with the same beginning.
var ErrTruncated = errors.New("only the beginning of the statement is known, and other statements may begin in the same way")

var (
	// singleTokens prepares a digest text so that its tokens can be counted as MySQL counts them.
	// MySQL stores notations such as "(...)" as a single token, so each of them becomes "?". The
	// comment "/* , ... */", which marks repeated rows, is not a separate token and is removed.
	singleTokens = strings.NewReplacer("(...)", "?", "(?)", "?", "?, ...", "?", "(_charset)", "?", "/*+", "?", "*/", "?", "/* , ... */", "")
	// lostName matches the places where a digest text misrepresents a name. MySQL does not escape a
	// backtick inside a name, and prints dots in place of a name of more than 64 characters.
	lostName = regexp.MustCompile("[^ @]`[^ @]|[^,] \\.{3}|[^?*] , \\.{3}[^ ]")
)

// ParseDigestText is like Parse, for a digest text from a server whose digests have at most digestSize
// bytes. It returns ErrTruncated if the server may have truncated the text.
func ParseDigestText(text string, digestSize int) (Pattern, error) {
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
	if size+maxTokenSize > digestSize {
		return "", ErrTruncated
	}
	if t := sqltext.Head(text, sqltext.Mode{}, 3); t.Is(0, "prepare", "execute", "deallocate") && len(t) == 3 &&
		t[1].Kind != sqltext.Quoted && !t.Is(1, "prepare") && (!t.Is(2, "using", "from") || t.Is(1, "delete")) {
		text = text[t[1].From:] // MySQL 9 puts these words before the text of a prepared statement
	}
	return Parse(text)
}
