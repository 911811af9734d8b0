package rehearsal

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/phxsql/phxsql/internal/mysql/client"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/internal/sql/charset"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// sampleScript returns statements that repeat a sample in the mysql client. They can be indented, and copied from
// a terminal. A sample that was not run is only prepared, so the script changes no data.
func sampleScript(schema string, s proxy.Sample, mode sqltext.Mode, runs bool) string {
	var lines []string
	if use := "USE " + sqltext.Name(schema); schema != "" && isPlain(use, sqltext.Mode{}) {
		lines = append(lines, use)
	}
	for _, setting := range s.Settings {
		lines = append(lines, runLines(string(setting), mode)...)
	}
	text := strings.TrimRight(string(s.Text), "; \t\r\n")
	if runs && !s.Prepared {
		return strings.Join(append(lines, runLines(text, mode)...), ";\n") + ";"
	}
	lines = append(lines, prepareLines(text, mode)...)
	var names []string
	for i, p := range s.Params {
		names = append(names, fmt.Sprintf("@p%d", i+1))
		lines = append(lines, "SET "+names[i]+" = "+paramLiteral(p, mode))
	}
	execute := "EXECUTE sample"
	if len(names) > 0 {
		execute += " USING " + strings.Join(names, ", ")
	}
	if !runs {
		execute = "-- not run: " + execute
	}
	return strings.Join(append(lines, execute), ";\n") + ";"
}

var onOneLine = strings.NewReplacer("\r", " ", "\n", " ", "\t", " ")

// runLines returns the statement itself if it fits on a line, and if the mysql client cannot mistake any part of
// it for a command or a delimiter. Otherwise it returns statements that run it from a string.
func runLines(text string, mode sqltext.Mode) []string {
	line := onOneLine.Replace(text)
	if isPlain(line, mode) && !strings.ContainsAny(line, `;\`) && sqltext.Tokenize(text+"\n;", mode).Join() == sqltext.Tokenize(line+" ;", mode).Join() {
		return []string{line}
	}
	return append(prepareLines(text, mode), "EXECUTE sample")
}

func prepareLines(text string, mode sqltext.Mode) []string {
	literal := stringLiteral(text, mode)
	if literal[0] == '\'' {
		return []string{"PREPARE sample FROM " + literal}
	}
	return []string{"SET @sample = " + literal, "PREPARE sample FROM @sample"}
}

// isPlain reports whether a text is unchanged after it is copied from a UTF-8 terminal into a session.
func isPlain(text string, mode sqltext.Mode) bool {
	return utf8.ValidString(text) && (mode.Encoding == sqltext.UTF8 || charset.IsASCII(text)) &&
		!strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsPrint(r) })
}

var whiteSpaceEscapes = strings.NewReplacer("\n", `\n`, "\r", `\r`, "\t", `\t`)

func stringLiteral(text string, mode sqltext.Mode) string {
	literal := mode.Text(text)
	if !mode.NoBackslashEscapes {
		literal = whiteSpaceEscapes.Replace(literal)
	}
	if isPlain(literal, mode) && !(mode.NoBackslashEscapes && strings.Contains(text, `\`)) {
		return literal
	}
	return fmt.Sprintf("X'%X'", text)
}

func paramLiteral(p wire.Parameter, mode sqltext.Mode) string {
	if p.Null || p.Type == wire.TypeNull {
		return "NULL"
	}
	text := string(client.BinaryValue(&wire.Cursor{Rest: p.Value}, client.Column{Type: p.Type, Unsigned: p.Unsigned}))
	decimal := (p.Type == wire.TypeDecimal || p.Type == wire.TypeOldDecimal) && strings.Trim(strings.TrimPrefix(text, "-"), "0123456789.") == ""
	switch {
	case client.IntegerSize(p.Type) > 0, decimal && text != "":
		return text
	case p.Type == wire.TypeFloat || p.Type == wire.TypeDouble:
		if !strings.Contains(text, "e") {
			text += "e0"
		}
		return text
	case p.Type >= wire.TypeTinyBlob && p.Type <= wire.TypeBlob:
		return fmt.Sprintf("X'%X'", text)
	}
	literal := stringLiteral(text, mode)
	if literal[0] == 'X' && mode.Encoding == sqltext.UTF8 && utf8.ValidString(text) {
		return "_utf8mb4 " + literal
	}
	return literal
}
