// Package sqlfile reads and runs a file that was written for the mysql client. Of that client's own commands, it
// supports only DELIMITER. Its errors quote no values, because such files often contain passwords.
package sqlfile

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/platform/textfile"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// maxSize is the size in bytes above which a file is refused.
const maxSize = 16 << 20

// defaultMode leaves it to the server to skip the executable comments of later versions.
var defaultMode = sqltext.Mode{Version: math.MaxInt32}

// Statement is the text between two delimiters.
type Statement struct {
	Text string
	Line int // of the first token, from 1
}

// Read returns the statements of a file. As with mysql --binary-mode, they keep their carriage
// returns, which are white space to the server except in a literal or a quoted name.
func Read(path string) ([]Statement, error) {
	data, err := textfile.ReadBytes(path, maxSize)
	if err != nil {
		return nil, err
	}
	text, err := textfile.DecodeExactly(data)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	statements, err := split(text)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	return statements, nil
}

func split(text string) ([]Statement, error) {
	if strings.HasPrefix(text, "\x1f\x8b") {
		return nil, errors.New("the file is compressed with gzip, but must be plain text")
	}
	s := splitter{rest: text, line: 1, delimiter: ";", mode: defaultMode}
	for s.rest != "" {
		if err := s.next(); err != nil {
			return nil, err
		}
	}
	return s.statements, nil
}

type splitter struct {
	rest       string
	line       int // at which rest begins
	delimiter  string
	mode       sqltext.Mode
	statements []Statement
}

// next consumes a statement, which may be empty, or a DELIMITER command.
func (s *splitter) next() error {
	lexer := sqltext.NewLexer(s.rest, s.mode)
	first := lexer.Next()
	if first.Is("delimiter") {
		if err := s.checkComments(first.From); err != nil {
			return err
		}
		s.skip(first.To())
		return s.readDelimiter()
	}
	line := s.line + strings.Count(s.rest[:first.From], "\n")
	end := s.findDelimiter(&lexer, first)
	if end == len(s.rest) && lexer.Unterminated() {
		return fmt.Errorf("line %d: a string, a quoted name or a comment is not closed", line)
	}
	if err := s.checkComments(end); err != nil {
		return err
	}
	if end > first.From {
		s.statements = append(s.statements, Statement{Text: strings.TrimSpace(s.rest[:end]), Line: line})
		s.followMode(s.rest[:end])
	}
	s.skip(min(end+len(s.delimiter), len(s.rest)))
	return nil
}

// overlongComment matches a one-line comment that continues after a carriage return.
var overlongComment = regexp.MustCompile(`(--|#).*\r[ \t]*\S`)

// checkComments examines the text between the tokens before an offset. Only a line feed ends a
// comment, so one that ends with a carriage return would hide the statements after it.
func (s *splitter) checkComments(end int) error {
	text := s.rest[:end]
	lexer := sqltext.NewLexer(text, s.mode)
	for from := 0; ; {
		t := lexer.Next()
		if at := overlongComment.FindStringIndex(text[from:t.From]); at != nil {
			line := s.line + strings.Count(text[:from+at[0]], "\n")
			return fmt.Errorf("line %d: a carriage return does not end a comment; save the file with LF or CRLF line endings", line)
		}
		if t.Kind == sqltext.End {
			return nil
		}
		from = t.To()
	}
}

func (s *splitter) skip(bytes int) {
	s.line += strings.Count(s.rest[:bytes], "\n")
	s.rest = s.rest[bytes:]
}

func (s *splitter) readDelimiter() error {
	argument, _, _ := strings.Cut(s.rest, "\n")
	words := strings.Fields(argument)
	if len(words) == 0 || strings.ContainsAny(words[0], "\\#'\"`") {
		return fmt.Errorf("line %d: DELIMITER needs an argument without quotes, backslashes and #", s.line)
	}
	s.delimiter = words[0]
	s.skip(strings.Index(argument, s.delimiter) + len(s.delimiter))
	return nil
}

// findDelimiter returns the offset of the first delimiter from token t on, or of the end of the text. To the lexer,
// the delimiter $$ is the beginning of a string, or the end of a word.
func (s *splitter) findDelimiter(lexer *sqltext.Lexer, t sqltext.Token) int {
	for ; t.Kind != sqltext.End; t = lexer.Next() {
		for at := t.From; at < t.To(); at += s.mode.Encoding.Width(s.rest[at:]) {
			if strings.HasPrefix(s.rest[at:], s.delimiter) {
				return at
			}
			if t.Kind == sqltext.String || t.Kind == sqltext.Quoted {
				break
			}
		}
	}
	return len(s.rest)
}

// followMode applies a change of sql_mode or the character set. A computed value counts as the default, because
// dumps restore that from a variable.
func (s *splitter) followMode(statement string) {
	after := rewrite.Recognize(new(sqltext.Script), statement, rewrite.Syntax{Mode: s.mode, MultiStatements: true})
	s.mode = after.Mode
	if after.Doubts != 0 {
		s.mode = defaultMode
	}
}
