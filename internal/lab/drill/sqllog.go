package drill

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/lab/drill/statements"
)

const (
	// maxEvidence is the maximum number of statements that a verdict shows.
	maxEvidence = 40
	// delimiter terminates each statement in the files that are written for the mysql client. A
	// semicolon would not work, because routine bodies contain semicolons.
	delimiter = "//"
)

// statementLog records the statements that clients sent. It is safe for concurrent use.
type statementLog struct {
	dir string

	mu      sync.Mutex
	clients map[int]string // description of each client's port
	sent    []loggedStatement
	written bool
}

// loggedStatement is a statement that was sent, or the start of a session.
type loggedStatement struct {
	client       int
	at           int64 // nanoseconds since the drill began
	text         string
	sessionStart bool // if set, this entry starts a session, and the text field lists the session's scenarios
	outcome      string
}

func newStatementLog(dir string) *statementLog {
	return &statementLog{dir: dir, clients: map[int]string{}}
}

func (l *statementLog) client(n int, port string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.clients[n] = port
}

func (l *statementLog) session(client int, scenarios []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sent = append(l.sent, loggedStatement{client: client, text: strings.Join(scenarios, ", "), sessionStart: true})
}

func (l *statementLog) add(client int, at int64, s statements.Step, o Outcome, err error) {
	outcome := outcomeWords[o]
	if err != nil {
		outcome += ": " + strings.ReplaceAll(err.Error(), "\n", " ")
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sent = append(l.sent, loggedStatement{client: client, at: at, text: interpolate(s), outcome: outcome})
}

// interpolate returns a statement with its arguments substituted for the placeholders.
func interpolate(s statements.Step) string {
	parts := strings.Split(s.Text, "?")
	if len(parts) != len(s.Args)+1 {
		return s.Text
	}
	var b strings.Builder
	for i, p := range parts {
		b.WriteString(p)
		if i == len(s.Args) {
			break
		}
		if text, ok := s.Args[i].(string); ok {
			b.WriteString("'" + strings.ReplaceAll(text, "'", "''") + "'")
			continue
		}
		fmt.Fprint(&b, s.Args[i])
	}
	return b.String()
}

// generatedName matches the names of generated objects. Each such object is used by only one client
// session at a time.
var generatedName = regexp.MustCompile(`[a-z]+\d+_\d+_\d+`)

// relatedTo returns the statements that may have caused some violations, oldest first. The argument
// holds the descriptions of the violations. relatedTo searches them for the names of generated
// objects, such as t2_1_4, and selects the statements that use those names. If it finds no such
// name, it returns the most recent statements.
func (l *statementLog) relatedTo(texts []string) []string {
	names := generatedName.FindAllString(strings.Join(texts, "\n"), -1)
	l.mu.Lock()
	defer l.mu.Unlock()
	var out []string
	for _, s := range slices.Backward(l.sent) {
		if len(out) == maxEvidence {
			break
		}
		if !s.sessionStart && (len(names) == 0 || slices.ContainsFunc(names, func(n string) bool { return strings.Contains(s.text, n) })) {
			out = append(out, fmt.Sprintf("%8.3fs %s: %s  -- %s", time.Duration(s.at).Seconds(), l.clients[s.client], visible(s.text), s.outcome))
		}
	}
	slices.Reverse(out)
	return out
}

// visible escapes a string if it is not valid UTF-8, and otherwise returns it unchanged.
func visible(s string) string {
	if strings.ToValidUTF8(s, "") == s {
		return s
	}
	return fmt.Sprintf("%+q", s)
}

// write saves each client's statements in a file that the mysql client can replay. Write errors are
// ignored, so that they do not end a drill.
func (l *statementLog) write() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.written || l.dir == "" {
		return
	}
	l.written = true
	for n, port := range l.clients {
		_ = l.writeClient(n, port)
	}
}

func (l *statementLog) writeClient(n int, port string) error {
	f, err := os.Create(filepath.Join(l.dir, fmt.Sprintf("client%d.sql", n)))
	if err != nil {
		return err
	}
	out := bufio.NewWriter(f)
	fmt.Fprintf(out, "-- The %s; to repeat it: mysql --force --host=... --port=... %s < this file\nDELIMITER %s\n", port, statements.Schema, delimiter)
	for _, s := range l.sent {
		if s.client == n {
			s.print(out)
		}
	}
	return errors.Join(out.Flush(), f.Close())
}

func (s loggedStatement) print(out io.Writer) {
	if s.sessionStart {
		fmt.Fprintf(out, "\n-- A session: %s\nconnect %s\n", s.text, statements.Schema)
		return
	}
	fmt.Fprintf(out, "-- %.3fs, %s\n%s%s\n", time.Duration(s.at).Seconds(), s.outcome, s.text, delimiter)
}
