package failoverdiff

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/harness/exception"
)

// Tally counts the outcomes that clients observed, over any number of runs.
type Tally struct {
	Acknowledged, Refused, Unknown int // transactions; Refused includes those rolled back
	DDL                            int // acknowledged DDL statements, excluding the Setup phase
	SyntaxErrors                   int // any syntax error indicates a bug in the generator
	Exceptions                     exception.Tally

	errors map[string]int
}

// variableParts are the parts of an error message that vary between statements.
var variableParts = regexp.MustCompile("'[^' ]*'|`[^`]*`|\\d+")

// String lists the errors by message, the most frequent first.
func (t *Tally) String() string {
	text := fmt.Sprintf("transactions: %d acknowledged (%d DDL), %d refused or rolled back, %d unknown", t.Acknowledged, t.DDL, t.Refused, t.Unknown)
	for _, message := range slices.SortedFunc(maps.Keys(t.errors), func(a, b string) int {
		return cmp.Or(t.errors[b]-t.errors[a], strings.Compare(a, b))
	}) {
		text += fmt.Sprintf("\n%7d %s", t.errors[message], message)
	}
	return text
}

func (r *Run) add(s *Scene, rec record) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.records[s] = append(r.records[s], rec)
	switch rec.outcome {
	case acknowledged:
		r.tally.Acknowledged++
		if rec.ddl != nil {
			r.tally.DDL++
		}
	case refused:
		r.tally.Refused++
	case unknown:
		r.tally.Unknown++
	}
}

// logged is a statement and its response.
type logged struct {
	at           time.Time
	scene        *Scene
	session, sql string
	err          error
}

func (s *session) note(sql string, err error) {
	r := s.run
	r.mu.Lock()
	defer r.mu.Unlock()
	r.log = append(r.log, logged{time.Now(), s.scene, s.name, sql, err})
	if err == nil {
		return
	}
	if code(err) == errSyntax {
		r.tally.SyntaxErrors++
	}
	if r.tally.errors == nil {
		r.tally.errors = map[string]int{}
	}
	message := strings.TrimPrefix(err.Error(), fmt.Sprintf("Error %d ", code(err)))
	if code(err) != 0 {
		_, message, _ = strings.Cut(message, ": ")
	}
	r.tally.errors[fmt.Sprintf("%4d %.200s", code(err), variableParts.ReplaceAllString(message, "_"))]++
}

func (l logged) String() string {
	text := fmt.Sprintf("%s %s: %s;", l.at.UTC().Format("15:04:05.000"), l.session, l.sql)
	if l.err != nil {
		text += " -- " + l.err.Error()
	}
	return text
}

// Statements returns every statement with its session and error, in the order of the responses.
func (r *Run) Statements() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	var b strings.Builder
	for _, l := range r.log {
		fmt.Fprintln(&b, l)
	}
	return b.String()
}

var definesOrSets = regexp.MustCompile(`\b(CREATE|ALTER|OPTIMIZE|EXECUTE|CALL) |^SET `)

// Outline returns the DDL and the settings of the scene to which a table belongs.
func (r *Run) Outline(table string) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	var b strings.Builder
	for _, l := range r.log {
		if strings.HasPrefix(table, l.scene.Name+"_") && definesOrSets.MatchString(l.sql) {
			fmt.Fprintln(&b, l)
		}
	}
	return b.String()
}
