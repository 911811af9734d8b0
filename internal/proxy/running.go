package proxy

import (
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
)

const (
	// maxRunningText is the length in bytes at which Running.Text is truncated.
	maxRunningText = 1 << 20
	// lostAge is how long a statement is remembered after its server's connection has ended.
	lostAge = 3 * time.Second
)

// Running is a client's statement that the local server has not answered.
type Running struct {
	// Connection is the server's connection ID. GreetingID is the one that the client or member has received.
	Connection, GreetingID uint32
	User                   string
	Client                 netip.Addr
	Took                   time.Duration
	// Text has all its values. If Partial is set, it is only the beginning, or is not known.
	Text    string
	Syntax  rewrite.Syntax
	Partial bool
}

// lostStatements holds the statements whose connections have ended within lostAge, oldest first.
type lostStatements struct {
	mu   sync.Mutex
	list []Running
}

func (l *lostStatements) add(r Running) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.list = append(l.list, r)
	time.AfterFunc(lostAge, l.dropOldest)
}

func (l *lostStatements) dropOldest() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.list[0] = Running{}
	l.list = l.list[1:]
}

// Unanswered returns the statements that the local server is running, or was running when it was lost a moment ago.
func (p *Proxy) Unanswered() []Running {
	var all []Running
	seen := map[uint32]bool{}
	add := func(r Running) {
		if !seen[r.Connection] {
			seen[r.Connection] = true
			all = append(all, r)
		}
	}
	for _, s := range slices.Concat(p.rw.all(), p.ro.all()) {
		s.mu.Lock()
		if r, ok := s.running(); ok {
			add(r)
		}
		s.mu.Unlock()
	}
	p.lost.mu.Lock()
	defer p.lost.mu.Unlock()
	for _, r := range slices.Backward(p.lost.list) { // a restarted server assigns the same IDs again
		add(r)
	}
	return all
}

// noteLostStatement is called before a session loses its server. The caller holds mu.
func (s *session) noteLostStatement() {
	if r, ok := s.running(); ok {
		s.port.proxy.lost.add(r)
	}
}

// running returns the session's statement on the local server, if any. The caller holds mu. No stage runs while a
// client's command waits for its response, so the command can be read.
func (s *session) running() (Running, bool) {
	d := &s.dispatcher
	if s.server == nil || s.target.Kind != RouteLocal || !s.conversation.ClientBusy() || len(d.packet) <= wire.HeaderSize {
		return Running{}, false
	}
	id := s.handshake.Greeting.Connection
	r := Running{
		Connection: id, GreetingID: id, User: s.handshake.Login.User, Client: s.address(s.socket).Addr(),
		Took: time.Since(started) - d.sentTime, Syntax: s.stages.recognizer.assumed,
	}
	if ids := s.port.ids.of(s); !s.port.rw && len(ids) > 0 {
		r.GreetingID = slices.Max(ids) // see firstHandshakeID
	}
	switch payload := d.packet[wire.HeaderSize:]; {
	case s.role.tracksState() && (payload[0] == wire.ComQuery || payload[0] == wire.ComStmtExecute):
		r.Text, r.Syntax.Mode = d.command.Executed(), d.command.Mode
	case hasText(payload[0]):
		if at, ok := protocol.ArgumentOffset(payload, s.handshake.Caps); ok {
			r.Text = string(payload[at:min(len(payload), at+maxRunningText+1)])
		}
	case payload[0] == wire.ComStmtExecute:
		statementID, _ := protocol.StatementID(payload)
		prepared := s.stages.recognizer.prepared[statementID]
		r.Text, r.Syntax.Mode = prepared.text, prepared.mode
	default:
		return Running{}, false
	}
	r.Partial = r.Text == "" || len(r.Text) > maxRunningText
	r.Text = r.Text[:min(len(r.Text), maxRunningText)]
	return r, true
}
