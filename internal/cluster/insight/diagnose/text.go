package diagnose

import (
	_ "embed"
	"regexp"
	"strings"
	"sync"

	"github.com/phxsql/phxsql/internal/platform/display"
)

// withheld replaces text that could be a secret or row data.
const withheld = "?"

// maxText limits the input of filterText, in bytes.
const maxText = 4 << 10

// wordList holds the words of PhxSQL's messages, of the operating system's errors, and common words
// of MySQL's messages. A missing word makes a message less readable, but does no other harm. 'go test
// -run Vocabulary -update' adds the words of new messages.
//
//go:embed words.txt
var wordList string

var vocabulary = sync.OnceValue(func() map[string]bool {
	words := map[string]bool{}
	for word := range strings.FieldsSeq(wordList) {
		words[word] = true
	}
	return words
})

var (
	// openingQuote finds a quotation mark. An apostrophe within a word, as in "master's", is none.
	openingQuote = regexp.MustCompile("[\"`]|\\B'|'\\B|\\b(?i:[xbn]|_\\w+)'")
	// technicalToken matches a MySQL error code, a position in source code, an IP address with a port, a
	// duration or a size.
	technicalToken = regexp.MustCompile(`^(MY-\d{6}$|HA_ERR_[A-Z_]+$|\w+\.(cc|h|ic|go):\d+|\d+(\.\d+){3}:\d+$|(\d+h)?(\d+m)?[\d.]{1,8}(ms|s|[KMGT]iB)$)`)
	// numberLabel matches the words after which a small number is kept, as in "Error 1062" and "node 2".
	numberLabel = regexp.MustCompile(`^(attempt|epoch|errno|error|error_code|member|mysqld|node|signal|status)$`)
	smallNumber = regexp.MustCompile(`^\d{1,5}(\.\d+\.\d+)?$`)
)

// filterText reduces a message to what cannot be row data or a secret: words of the vocabulary, error
// codes and the like. Even those are withheld between quotation marks, where MySQL and PhxSQL put
// values. The result is one line.
func filterText(text string) string {
	var kept []string
	previous := ""
	for token := range strings.FieldsSeq(withoutQuoted(display.Prefix(text, maxText))) {
		start := len(token) - len(strings.TrimLeft(token, "(["))
		end := max(start, len(strings.TrimRight(token, ")],;:.")))
		word := token[start:end]
		token = token[:start] + filterWord(word, previous) + token[end:]
		previous = strings.ToLower(word)
		if last := len(kept) - 1; last >= 0 && kept[last] == withheld && strings.HasPrefix(token, withheld) {
			kept = kept[:last]
		}
		kept = append(kept, token)
	}
	return strings.Join(kept, " ")
}

// filterWord returns what may be kept of a word, given the previous word in lowercase.
func filterWord(word, previous string) string {
	if vocabulary()[strings.ToLower(word)] || (numberLabel.MatchString(previous) && smallNumber.MatchString(word)) {
		return word
	}
	if known := technicalToken.FindString(word); known != "" {
		return known
	}
	return withheld
}

// withoutQuoted withholds everything from the first quotation mark to the last. Quotation marks cannot
// be paired, because MySQL does not escape those within a value. The text after the last one is also
// withheld unless it begins a new clause, because a truncated value has no closing mark.
func withoutQuoted(text string) string {
	open := openingQuote.FindStringIndex(text)
	if open == nil {
		return text
	}
	before, rest := text[:open[0]], text[open[1]:]
	last := strings.LastIndexAny(rest, "\"`'")
	if after := rest[last+1:]; last >= 0 && strings.ContainsAny(display.Prefix(after, 2), ":,;(") {
		return before + withheld + after
	}
	return before + withheld
}
