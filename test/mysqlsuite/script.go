package mysqlsuite

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// mysqltestCommand matches the commands that mysqltest interprets itself. Its submatches are the
// command and its argument.
var mysqltestCommand = regexp.MustCompile(`(?is)^(delimiter|source|let|eval|echo|error|connect|connection|disconnect|send\w*|reap|` +
	`sleep|inc|dec|exit|die|skip|assert|perl|exec|query_\w+|(?:enable|disable)_\w+|replace_\w+|\w+_results?|\w+_file)\b\s*(.*)`)

// controlFlow matches the lines that begin and end mysqltest's loops and conditions.
var controlFlow = regexp.MustCompile(`^((if|while)\s*\(.*|[{}])$`)

// unsuitable matches the statements that concern the server, its accounts or its system schemas
// instead of the protocol. TestMySQLSuite and the generated account statements cover those.
var unsuitable = regexp.MustCompile(`(?s)^(grant|revoke|set password|(create|alter|drop|rename) user|kill|flush|reset|xa)\b|` +
	`\b(mysql|performance_schema)\b\s*(\.|$)|processlist|connection_id|sql_log_bin|binlog|\bevent\b|show (global |session )?status|show engine\b`)

// otherEngine matches the choice of a storage engine that a cluster replaces or refuses.
var otherEngine = regexp.MustCompile(`(?i)(engine\s*=?\s*)['"]?(myisam|memory|heap|csv|archive|blackhole)\b['"]?`)

// Statements returns the SQL statements of a test and of the files that it includes, for a client
// other than mysqltest. They are meant to run in order on one connection. The result omits
// mysqltest's own commands, so it has no loops and no computed variables. Statements that
// then fail are still useful, because they must fail in the same way on both servers.
func (t Test) Statements() ([]string, error) { return t.readStatements(false) }

// readStatements is like Statements. With all, it keeps those that are unsuitable for a client.
func (t Test) readStatements(all bool) ([]string, error) {
	r := scriptReader{dir: t.scripts.dir, delimiter: ";", variables: map[string]string{}, keepsAll: all}
	err := r.read(t.file, 0)
	return r.statements, err
}

type scriptReader struct {
	dir, delimiter string
	variables      map[string]string
	statements     []string
	// failing has the indexes of the statements for which the test expects an error.
	failing []int
	// followsLarge adds the includes that are large enough to be tests themselves.
	followsLarge bool
	keepsAll     bool
}

func (r *scriptReader) read(file string, depth int) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	pending := ""
	for line := range strings.Lines(string(text)) {
		trimmed := strings.TrimSpace(line)
		switch {
		case strings.HasPrefix(trimmed, "#"), pending == "" && (trimmed == "" || controlFlow.MatchString(trimmed)):
		case pending == "" && strings.HasPrefix(trimmed, "--"):
			err = r.interpret(strings.TrimSpace(trimmed[2:]), depth)
		case strings.HasSuffix(trimmed, r.delimiter):
			err = r.add(strings.TrimSuffix(strings.TrimSpace(pending+line), r.delimiter), depth)
			pending = ""
		default:
			pending += line
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// add handles a text that has ended with the delimiter.
func (r *scriptReader) add(text string, depth int) error {
	if mysqltestCommand.MatchString(text) {
		return r.interpret(text, depth)
	}
	if r.keepsAll {
		r.statements = append(r.statements, text)
		return nil
	}
	lower := strings.ToLower(text)
	unmet := slices.ContainsFunc(requirements, func(n requirement) bool { return n.pattern.MatchString(lower) })
	if text != "" && !unmet && !unsuitable.MatchString(lower) {
		r.statements = append(r.statements, otherEngine.ReplaceAllString(text, "${1}InnoDB"))
	}
	return nil
}

// interpret executes mysqltest's delimiter, let, eval and source, and ignores its other commands. It
// follows only the includes of the test's own file that hold tests of prepared statements or
// stored programs; the others are helpers that depend on variables.
func (r *scriptReader) interpret(command string, depth int) error {
	m := mysqltestCommand.FindStringSubmatch(command)
	if m == nil {
		return nil
	}
	switch name, argument := strings.ToLower(m[1]), strings.TrimSpace(m[2]); {
	case name == "delimiter" && argument != "":
		r.delimiter = argument
	case name == "error" && !strings.HasPrefix(argument, "0"):
		r.failing = append(r.failing, len(r.statements))
	case name == "let":
		variable, value, _ := strings.Cut(argument, "=")
		r.variables[strings.Trim(variable, "$ \t")] = strings.TrimSpace(value)
	case name == "eval":
		return r.add(os.Expand(argument, func(variable string) string { return r.variables[variable] }), depth)
	case name == "source" && depth == 0 && r.follows(argument):
		return r.read(filepath.Join(r.dir, strings.TrimSuffix(argument, ";")), depth+1)
	}
	return nil
}

func (r *scriptReader) follows(include string) bool {
	const large = 20_000
	if info, err := os.Stat(filepath.Join(r.dir, strings.TrimSuffix(include, ";"))); r.followsLarge && err == nil && info.Size() > large {
		return true
	}
	return strings.HasPrefix(include, "include/ps_") || strings.HasPrefix(include, "include/sp-")
}
