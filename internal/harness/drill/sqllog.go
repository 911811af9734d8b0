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

	"github.com/phxsql/phxsql/internal/harness/drill/statements"
)

const (
	// mostEvidence is how many statements a verdict shows.
	mostEvidence = 40
	// delimiter ends statements in files for the client mysql: routines hold semicolons.
	delimiter = "//"
)

// statementLog keeps what clients sent. It is safe for concurrent use.
type statementLog struct {
	dir string

	mu      sync.Mutex
	clients map[int]string // their ports
	sent    []sentence
	written bool
}

// sentence is a statement that was sent, or the begin of a session.
type sentence struct {
	client int
	at     int64 // nanoseconds since the drill began
	text   string
	begins bool // of a session, whose scenes text names
	became string
}

func newStatementLog(dir string) *statementLog {
	return &statementLog{dir: dir, clients: map[int]string{}}
}

func (l *statementLog) client(n int, port string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.clients[n] = port
}

func (l *statementLog) session(client int, scenes []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sent = append(l.sent, sentence{client: client, text: strings.Join(scenes, ", "), begins: true})
}

func (l *statementLog) add(client int, at int64, s statements.Step, o Outcome, err error) {
	became := outcomeWords[o]
	if err != nil {
		became += ": " + strings.ReplaceAll(err.Error(), "\n", " ")
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sent = append(l.sent, sentence{client: client, at: at, text: filled(s), became: became})
}

// filled is a statement with its arguments in place of the marks.
func filled(s statements.Step) string {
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

// drawnName is a name that only one session of a client uses at a time.
var drawnName = regexp.MustCompile(`[a-z]+\d+_\d+_\d+`)

// about returns the statements with names that texts mention, oldest first; without any, the
// last ones.
func (l *statementLog) about(texts []string) []string {
	names := drawnName.FindAllString(strings.Join(texts, "\n"), -1)
	l.mu.Lock()
	defer l.mu.Unlock()
	var out []string
	for _, s := range slices.Backward(l.sent) {
		if len(out) == mostEvidence {
			break
		}
		if !s.begins && (len(names) == 0 || slices.ContainsFunc(names, func(n string) bool { return strings.Contains(s.text, n) })) {
			out = append(out, fmt.Sprintf("%8.3fs %s: %s  -- %s", time.Duration(s.at).Seconds(), l.clients[s.client], visible(s.text), s.became))
		}
	}
	slices.Reverse(out)
	return out
}

// visible writes bytes that are no UTF-8 as \x..; all else stays.
func visible(s string) string {
	if strings.ToValidUTF8(s, "") == s {
		return s
	}
	return fmt.Sprintf("%+q", s)
}

// write makes a file for each client that the program mysql can repeat. What cannot be
// written is no reason to end a drill.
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

func (s sentence) print(out io.Writer) {
	if s.begins {
		fmt.Fprintf(out, "\n-- A session: %s\nconnect %s\n", s.text, statements.Schema)
		return
	}
	fmt.Fprintf(out, "-- %.3fs, %s\n%s%s\n", time.Duration(s.at).Seconds(), s.became, s.text, delimiter)
}
