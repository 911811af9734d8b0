package proxy

import (
	"context"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// dismiss runs Dismiss in the background, and returns when it has begun.
func dismiss(t *testing.T, ctx context.Context, p *Proxy, d Dismissal) <-chan int {
	result := make(chan int, 1)
	go func() { result <- p.Dismiss(ctx, d) }()
	testenv.Eventually(t, "the dismissal has begun", func() bool {
		return !slices.ContainsFunc(slices.Concat(p.rw.all(), p.ro.all()), func(s *session) bool {
			s.mu.Lock()
			defer s.mu.Unlock()
			return s.leaving.level == staying
		})
	})
	return result
}

// establishedClient returns a client whose session is no longer new.
func establishedClient(t *testing.T, n *node) (*testClient, *session) {
	conn, err := net.Dial("tcp", n.rw)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	conn.SetDeadline(time.Now().Add(time.Minute))
	c := &testClient{tb: t, conn: conn}
	c.logIn("sha2", "sha2")
	s := n.Proxy.rw.all()[0]
	s.mu.Lock()
	defer s.mu.Unlock()
	s.accepted = s.accepted.Add(-time.Hour)
	return c, s
}

// isAnswered sends a ping or a statement without a result set, and reports whether the connection was still open.
func isAnswered(t *testing.T, c *testClient, text string) bool {
	packet := command(wire.ComQuery, text)
	if text == "ping" {
		packet = command(wire.ComPing, "")
	}
	write(t, c.conn, packet)
	head := make([]byte, wire.HeaderSize)
	if _, err := io.ReadFull(c.conn, head); err != nil {
		return false
	}
	payload := make([]byte, wire.PayloadLen(head))
	if _, err := io.ReadFull(c.conn, payload); err != nil || payload[0] == wire.MarkERR {
		t.Fatalf("%s: %q, %v", text, payload, err)
	}
	return true
}

// Each script reaches its level at "leave". Its last command, and no other, must find the connection closed.
func TestLeavingNodeClosesOnlyBetweenRequests(t *testing.T) {
	const insert = "INSERT INTO k (v) VALUES ('leave')"
	for script, level := range map[string]urgency{
		"ping; leave; BEGIN; ping; COMMIT; DO 1; ping":                                                atPing,
		"DO GET_LOCK('leave', 0); leave; ping; DO RELEASE_ALL_LOCKS(); ping":                          atPing,
		"SET autocommit=0; " + insert + "; leave; COMMIT; SET autocommit=1; DO 1; set autocommit = 0": atBegin,
		"BEGIN; leave; " + insert + "; COMMIT; /* next */ START TRANSACTION":                          afterResponse,
		"SET autocommit=0; " + insert + "; leave; COMMIT; ROLLBACK; " + insert:                        afterResponse,
		"leave; " + insert + "; DO 1":                                                                 afterResponse,
	} {
		n, _ := masterNode(t, func(o *Options) { realMysqld(t).withTracking(t, o) })
		c, s := establishedClient(t, n)
		steps := strings.Split(script, "; ")
		for i, step := range steps {
			if step == "leave" {
				s.mu.Lock()
				new(dismissalRun).observe(s, level)
				s.mu.Unlock()
			} else if answered := isAnswered(t, c, step); answered != (i < len(steps)-1) {
				t.Errorf("%s: step %d is answered: %v", script, i+1, answered)
				break
			}
		}
	}
}

func TestCanceledDismissalKeepsSessions(t *testing.T) {
	n, _ := masterNode(t, nil)
	c, _ := establishedClient(t, n)
	ctx, cancel := context.WithCancel(t.Context())
	result := dismiss(t, ctx, n.Proxy, Dismissal{Wait: time.Hour})
	cancel()
	if <-result != 0 || !isAnswered(t, c, "ping") || !isAnswered(t, c, "BEGIN") {
		t.Fatal("the session was closed")
	}
	if interrupted := n.Dismiss(t.Context(), Dismissal{}); interrupted != 1 || isAnswered(t, c, "COMMIT") {
		t.Errorf("an overdue transaction: %d sessions were interrupted", interrupted)
	}
	if harmed, _ := n.Harmed(time.Time{}); len(harmed) != 1 {
		t.Errorf("the harmed sessions are %+v", harmed)
	}
}
