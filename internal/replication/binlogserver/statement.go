package binlogserver

import (
	"bytes"
	"strconv"
	"strings"
)

type statementKind uint8

const (
	statementOther statementKind = iota
	statementStatus
	statementLogs
	statementEvents
	statementPurged
	statementGrants
	statementReplicas
	statementPort
)

// statement is one that is answered here.
type statement struct {
	kind   statementKind
	rest   []string // its words behind those that name it
	column string   // what a SELECT calls its column
}

// beginnings are the words that name the statements. Releases of MySQL before 8.4 have the names
// with MASTER only, and some tools try nothing else.
var beginnings = []struct {
	words string
	kind  statementKind
}{
	{"show binary log status", statementStatus},
	{"show master status", statementStatus},
	{"show binary logs", statementLogs},
	{"show master logs", statementLogs},
	{"show binlog events", statementEvents},
	{"select @@global.gtid_purged", statementPurged},
	{"show grants", statementGrants},
	{"show replicas", statementReplicas},
	{"show slave hosts", statementReplicas},
	{"select @@global.port", statementPort},
}

// mayBeStatement is false for nearly everything that applications send, and quick.
func mayBeStatement(text []byte) bool {
	for {
		text = bytes.TrimLeft(text, " \t\r\n")
		if !bytes.HasPrefix(text, []byte("/*")) {
			break
		}
		end := bytes.Index(text, []byte("*/"))
		if end < 0 {
			return false
		}
		text = text[end+2:]
	}
	const show, read = "show", "select @"
	return len(text) > len(read) && (strings.EqualFold(string(text[:len(show)]), show) || strings.EqualFold(string(text[:len(read)]), read))
}

// parseStatement looks at the beginning of a statement, or at all of it.
func parseStatement(text string) statement {
	words := split(text)
	for _, b := range beginnings {
		want := strings.Fields(b.words)
		if len(words) < len(want) || !strings.EqualFold(strings.Join(words[:len(want)], " "), b.words) {
			continue
		}
		return statement{kind: b.kind, rest: words[len(want):], column: words[len(want)-1]}
	}
	return statement{}
}

// split returns the words, numbers, texts in quotes and commas of a statement, without its comments
// and what ends it.
func split(text string) []string {
	var words []string
	for text != "" {
		switch c := text[0]; {
		case strings.HasPrefix(text, "/*") && !strings.HasPrefix(text, "/*!"):
			_, text, _ = strings.Cut(text[2:], "*/")
		case strings.ContainsRune(" \t\r\n", rune(c)):
			text = text[1:]
		case c == ';' && strings.TrimSpace(text[1:]) == "":
			return words
		case c == ',' || c == ';':
			words, text = append(words, text[:1]), text[1:]
		case c == '\'' || c == '"':
			in, rest, _ := strings.Cut(text[1:], text[:1])
			words, text = append(words, in), rest
		default:
			n := strings.IndexAny(text, " \t\r\n,;'\"/")
			if n <= 0 {
				n = len(text)
			}
			words, text = append(words, text[:n]), text[n:]
		}
	}
	return words
}

// selection is what SHOW BINLOG EVENTS is to show.
type selection struct {
	file        string // the first one if it is empty
	from        uint64
	skip, limit uint64
}

// parseSelection reads [IN 'file'] [FROM position] [LIMIT [skip,] count].
func parseSelection(words []string) (selection, bool) {
	s := selection{from: 4, limit: 1<<64 - 1}
	number := func(to *uint64) bool {
		if len(words) == 0 {
			return false
		}
		n, err := strconv.ParseUint(words[0], 10, 64)
		*to, words = n, words[1:]
		return err == nil
	}
	if len(words) > 1 && strings.EqualFold(words[0], "in") {
		s.file, words = words[1], words[2:]
	}
	if len(words) > 1 && strings.EqualFold(words[0], "from") {
		if words = words[1:]; !number(&s.from) {
			return s, false
		}
	}
	if len(words) > 1 && strings.EqualFold(words[0], "limit") {
		if words = words[1:]; !number(&s.limit) {
			return s, false
		}
		if len(words) > 1 && words[0] == "," {
			s.skip, words = s.limit, words[1:]
			if !number(&s.limit) {
				return s, false
			}
		}
	}
	return s, len(words) == 0
}
