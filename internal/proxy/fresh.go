package proxy

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/socket"
)

// Reads says how fresh the data must be that a session of the read-only port reads.
type Reads struct {
	Wait bool
	// Lag is how old they may be; 0 is not at all: each read sees whatever was acknowledged, to
	// anybody, before it began.
	Lag time.Duration
}

// The words for Reads; a length of time is the third.
const (
	readsAny   = "any"
	readsFresh = "fresh"
	// readsVariable is the user variable by which a session says it.
	readsVariable = "phxsql_reads"
	// maxReadsLag is the longest time that can be asked for.
	maxReadsLag = time.Hour
)

// ParseReads reads any, fresh, or a length of time such as 500ms.
func ParseReads(text string) (Reads, error) {
	switch strings.ToLower(text) {
	case readsAny:
		return Reads{}, nil
	case readsFresh:
		return Reads{Wait: true}, nil
	}
	d, err := time.ParseDuration(text)
	if err != nil || d < time.Millisecond || d > maxReadsLag {
		return Reads{}, fmt.Errorf("%q is neither %q nor %q nor a length of time from 1ms to 1h", text, readsAny, readsFresh)
	}
	return Reads{Wait: true, Lag: d}, nil
}

// SetReads says how fresh the data of the read-only port are for sessions that do not say it
// themselves.
func (p *Proxy) SetReads(r Reads) { p.reads.Store(&r) }

// wish is what a session has said about its reads; nil if nothing.
type wish struct {
	reads *Reads
	wrong string // what it has said, if nobody understands it
}

// says takes a SET statement of the session.
func (w *wish) says(text []byte) {
	value, set := rewrite.UserVariable(text, readsVariable)
	if !set {
		return
	}
	*w = wish{}
	if value == "" || strings.EqualFold(value, "null") || strings.EqualFold(value, "default") {
		return
	}
	r, err := ParseReads(value)
	if w.reads = &r; err != nil {
		w.wrong = err.Error()
	}
}

// reader is what a session does before it reads.
type reader struct{ *session }

// await waits, before the client's next bytes go to the server, until the server has what the
// session wants to see. If that cannot be had in time, the client is told, and its command is not
// carried out.
func (s reader) await(b []byte) {
	fresh := s.port.proxy.opt.Fresh
	if s.port.rw || fresh == nil {
		return
	}
	s.mu.Lock()
	t := &s.talk
	reads, wrong := *s.port.proxy.reads.Load(), ""
	if w := t.wish; w.reads != nil {
		reads, wrong = *w.reads, w.wrong
	}
	begins := t.phase == phaseOpaque || t.phase == phaseCommand && mayRead(t, b)
	s.mu.Unlock()
	if wrong != "" && begins {
		s.refuseNext("the variable @" + readsVariable + ": " + wrong)
	}
	if !begins || !reads.Wait || wrong != "" {
		return
	}
	socket.Leave(s.socket)
	ctx, cancel := within(s.session, time.Now().Add(s.port.proxy.limits.Load().hold))
	defer cancel()
	if err := fresh(ctx, reads.Lag); err != nil {
		s.refuseNext(err.Error())
		return
	}
	s.mu.Lock()
	t.stale = nil
	s.mu.Unlock()
}

// within is a context that ends at a time, and with the session.
func within(s *session, limit time.Time) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithDeadline(context.Background(), limit)
	go func() {
		select {
		case <-s.done:
			cancel()
		case <-ctx.Done():
		}
	}()
	return ctx, cancel
}

// mayRead reports whether the client's next bytes may begin a command that reads data.
func mayRead(t *talk, b []byte) bool {
	switch h := &t.fromUser; {
	case h.have > 0, len(b) <= wire.HeaderSize:
		return true
	case h.skip > 0 || h.goesOn:
		return h.skip < len(b)
	}
	n, payload := wire.PayloadLen(b), b[wire.HeaderSize:]
	if payload[0] == wire.ComQuery {
		return len(payload) > n || !keeps(payload, n, t.caps)
	}
	return len(payload) > n || payload[0] == wire.ComStmtExecute || payload[0] == wire.ComStmtFetch
}

// keeps reports whether a statement of n bytes, of which payload is the beginning, reads no data for
// certain: it sets variables, ends a transaction, or asks for one variable. Replicas do that when they
// connect, and an error in place of the answer would stop them.
func keeps(payload []byte, n int, caps uint32) bool {
	text := payload[min(len(payload), max(queryText(payload, caps), 1)):]
	whole := len(payload) == n && len(text) <= rewriteHead
	s := statement{text: string(text[:min(len(text), rewriteHead)])}
	w := s.words()
	return slices.Contains([]string{"set", "rollback", "commit"}, w[0]) ||
		whole && strings.HasPrefix(w[1], "@") && !strings.HasSuffix(w[1], "gtid_executed") && oneVariable.MatchString(s.text)
}

var oneVariable = regexp.MustCompile(`^(?i:select) @[@\w.]+$`)

// refuseNext has the client's next statement answered with an error.
func (s reader) refuseNext(reason string) {
	f := failure{codeTimeout, stateGeneral, "phxsql: this node cannot give fresh data now: " + reason}
	s.mu.Lock()
	opaque := s.talk.phase == phaseOpaque
	s.talk.stale = &f
	s.mu.Unlock()
	if opaque {
		s.finish(ending{kind: endCut, failure: f})
	}
}
