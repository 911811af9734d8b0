package proxy

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Members is the proxy's access to the client sessions of the other members. A member that does not
// respond is assumed to have no clients.
type Members interface {
	// ExpectKill announces a KILL to the other members, and returns the sessions that they report
	// as possible targets; see Proxy.ExpectKill.
	ExpectKill(ctx context.Context, k Kill) []Client
	// HeldIDs asks the other members which connection IDs their clients know; see Proxy.HeldIDs. It
	// passes each response to add, possibly concurrently.
	HeldIDs(ctx context.Context, add func(member uint64, ids []uint32))
	// Detached passes each other member's Proxy.Detached to add, possibly concurrently.
	Detached(ctx context.Context, add func(Detached))
	// Kill executes a KILL on the server of the given member, without checking privileges.
	Kill(ctx context.Context, member uint64, k Kill) error
	// At returns the ID of the member at a Route's address.
	At(addr string) uint64
}

// Kill describes a KILL statement.
type Kill struct {
	ID       uint32
	Query    bool // KILL QUERY
	ReadOnly bool // the statement was received on the read-only port
	Failed   bool // the statement was announced earlier, but has not killed a session that was told of it
	Done     bool // the statement was announced earlier, and has succeeded; see Exchange.kill
	Urgent   bool // the sender has no server, so the members must not wait for the target to get one
	Indirect bool // the target is unknown, and the other fields are zero; see announceIndirectKill
}

// ExpectKill announces a KILL that is about to be executed, or its result. If the target is a client of this node, its
// current command is not sent to a server, or sent again after a change of master, unless the KILL fails.
//
// ExpectKill returns the sessions that the KILL may be meant for. These are the sessions whose
// clients were given the connection ID k.ID, but that now have another ID on their server, or the ID 0
// because they have no server. In two cases, the result also includes the session that currently has k.ID on the local server: the KILL
// was received on a read-only port, or that session uses the read-only port and has called
// CONNECTION_ID().
func (p *Proxy) ExpectKill(k Kill) []Client {
	if k.Indirect || k.Done {
		return p.expectKill(k)
	}
	return append(p.expectKill(k), slices.DeleteFunc(p.Clients(), func(c Client) bool {
		return c.Connection != k.ID || (!k.ReadOnly && (c.Port != p.ro.name || !c.KnowsID))
	})...)
}

// expectKill notifies the affected sessions of this node that a KILL has been announced. It returns
// the sessions that had the connection ID k.ID earlier, and now have another ID on their server.
// Unlike the exported ExpectKill, it omits the session that has k.ID now.
func (p *Proxy) expectKill(k Kill) (known []Client) {
	if k.Indirect {
		return p.expectIndirectKill()
	}
	for _, pt := range []*port{p.rw, p.ro} {
		if s := pt.ids.find(k.ID); s != nil {
			known = append(known, s.expectKill(k)...)
		}
	}
	return known
}

// expectKill is like Proxy.expectKill, for a session that has or had the connection ID k.ID.
func (s *session) expectKill(k Kill) []Client {
	s.mu.Lock()
	defer s.mu.Unlock()
	if (s.isForwarded() && s.role != roleForwardedRead) || s.ending != nil {
		return nil
	}
	s.recordKill(k)
	if k.Done || k.Failed {
		return nil
	}
	if !k.Urgent { // only a server can check the privileges for the KILL of another user's session
		s.migration.awaitServer()
	}
	current := s.handshake.Greeting.Connection
	if s.migration.stage != attached || s.stages.stream.independent {
		current = 0
	}
	if current == k.ID || s.ending != nil {
		return nil
	}
	return []Client{{
		Connection: current, Port: s.port.name, Addr: s.address(s.socket), Via: s.port.proxy.opt.Node, User: s.handshake.Login.User, KnowsID: s.kill.knowsID,
		Stream: s.stages.stream.independent,
	}}
}

// KillWaitingCommand extends the KILL QUERY that another member requests to the command of a session that this member
// forwards, if that command waits in this proxy. The argument is the connection ID on the local server.
func (p *Proxy) KillWaitingCommand(connection uint32) {
	p.withSession(connection, func(s *session) {
		if s.isForwarded() {
			s.kill.expect(Kill{Query: true})
			s.kill.expect(Kill{Query: true, Done: true})
		}
	})
}

// membersTimeout limits each wait of a KILL for the other members.
const membersTimeout = time.Second

// AnnounceKill announces a KILL to all members, and returns the sessions that they report as
// possible targets; see ExpectKill.
func (p *Proxy) AnnounceKill(ctx context.Context, k Kill) []Client {
	known := p.expectKill(k)
	if p.opt.Members == nil {
		return known
	}
	ctx, cancel := context.WithTimeout(ctx, membersTimeout)
	defer cancel()
	return append(known, p.opt.Members.ExpectKill(ctx, k)...)
}

// errKillInDoubt is the response to a KILL whose server was lost. Its announcement may have ended the target's command, so a
// repetition could end the next one.
var errKillInDoubt = failure(wire.CodeUnknown, stateGeneral, "the master was lost during this KILL, which may have taken effect")

// Killer intercepts KILL, so that the statement ends the session that the client means. A session
// gets a new connection ID when it migrates, so Killer translates a former ID to the current one.
// It refuses the KILL if the ID could mean several sessions.
type Killer struct{}

// Handles implements Interceptor.
func (Killer) Handles(command byte, argument []byte, script *sqltext.Script) bool {
	_, _, ok := parseKill(command, argument, script)
	return ok
}

// parseKill returns the operand of a KILL as an SQL expression.
func parseKill(command byte, argument []byte, script *sqltext.Script) (operand string, query, ok bool) {
	switch {
	case command == wire.ComKill && len(argument) == 4:
		return fmt.Sprint(binary.LittleEndian.Uint32(argument)), false, true
	case command == wire.ComQuery:
		return rewrite.Kill(script)
	}
	return "", false, false
}

// Answer implements Interceptor.
func (Killer) Answer(ctx context.Context, x *Exchange) error {
	x.allowMigration()
	operand, query, _ := parseKill(x.Command, x.Argument, x.Script)
	id, err := x.connectionID(operand)
	if err == nil {
		err = x.kill(ctx, Kill{ID: id, Query: query, ReadOnly: !x.s.port.rw})
		if _, refused := errors.AsType[*wire.Error](err); refused {
			x.s.port.proxy.AnnounceKill(ctx, Kill{ID: id, Query: query, Failed: true})
		}
	}
	if errors.Is(err, errDetached) && !x.s.forwarded() { // the forwarding member sees the loss itself
		err = &errKillInDoubt
	}
	if refused, ok := errors.AsType[*wire.Error](err); ok {
		_, err = x.Write(wire.AppendError(nil, 1, *refused))
	} else if err == nil {
		status := x.Status()
		_, err = x.Write(wire.AppendPacket(nil, 1, []byte{wire.MarkOK, 0, 0, byte(status), byte(status >> 8), 0, 0}))
	}
	return err
}

// connectionID evaluates the operand of a KILL. It rejects a number that exceeds 32 bits. MySQL
// would truncate the number, and could kill an unrelated session.
func (x *Exchange) connectionID(operand string) (uint32, error) {
	id, err := strconv.ParseUint(operand, 10, 32)
	if err == nil {
		return uint32(id), nil
	}
	_, rows, err := x.Query("SELECT CAST(IFNULL(CAST(" + operand + " AS SIGNED), 0) AS BINARY) LIMIT 1")
	if err != nil {
		return 0, err
	}
	if len(rows) != 1 || len(rows[0]) != 1 {
		return 0, fmt.Errorf("evaluate the operand of KILL: %w", protocol.ErrProtocol)
	}
	if id, err = strconv.ParseUint(string(rows[0][0]), 10, 32); err != nil {
		return 0, unknownThread(string(rows[0][0]))
	}
	return uint32(id), nil
}

// unknownThread is MySQL's error for a KILL of a session that does not exist.
func unknownThread(id string) *wire.Error {
	return &wire.Error{Code: wire.CodeNoSuchThread, State: stateGeneral, Message: "Unknown thread id: " + id}
}

// sessionsRemedy is the hint at the end of the error message for a refused KILL.
const sessionsRemedy = "; use 'phxsql session list' and 'phxsql session end'"

func ambiguousID(id uint32) *wire.Error {
	return new(failure(wire.CodeNoSuchThread, stateGeneral, fmt.Sprintf("connection ID %d can mean several sessions of the cluster", id)+sessionsRemedy))
}

// kill executes a KILL. A *wire.Error is the response for the client.
func (x *Exchange) kill(ctx context.Context, k Kill) error {
	s, p := x.s, x.s.port.proxy
	known := p.AnnounceKill(ctx, k)
	s.mu.Lock()
	caller := killCaller{listed: s.kill.listed, Client: Client{
		Connection: s.handshake.Greeting.Connection, Port: s.port.name, Addr: s.address(s.socket), User: s.handshake.Login.User,
	}}
	s.mu.Unlock()
	clients := p.Clients()
	target, local, ok := resolveKillTarget(caller, k, known, clients)
	switch refusal := p.rw.ids.refusal(k.ID); {
	case s.port.rw && len(known) == 0 && !caller.listed && refusal != nil:
		return refusal
	case !ok:
		return ambiguousID(k.ID)
	case target.Stream:
		return x.killStream(ctx, k, target.User == caller.User)
	case local, target.Port == p.ro.name && target.Via == p.opt.Node && target.Connection != k.ID: // or a local read-only session's handshake ID
		return x.killLocally(ctx, k, target.Connection, clients)
	case target.Connection == 0 && target.User == caller.User: // the session has no server, and needs no privilege
		p.AnnounceKill(ctx, Kill{ID: k.ID, Query: k.Query, Done: true})
		return nil
	case target.Port != p.ro.name || target.Via == p.opt.Node || target.Connection == k.ID: // only a read-only handshake ID is valid across servers
		return new(failure(wire.CodeNoSuchThread, stateGeneral, fmt.Sprintf("the session with connection ID %d is not on this server", k.ID)+sessionsRemedy))
	case target.User != caller.User: // without privileges, a user may kill only that user's own sessions
		return new(failure(wire.CodeKillDenied, stateGeneral,
			fmt.Sprintf("connection %d belongs to another user on member %d", k.ID, target.Via)+sessionsRemedy))
	}
	ctx, cancel := context.WithTimeout(ctx, membersTimeout)
	defer cancel()
	if err := p.opt.Members.Kill(ctx, target.Via, Kill{ID: target.Connection, Query: k.Query}); err != nil {
		return new(failure(wire.CodeUnknown, stateGeneral, fmt.Sprintf("member %d has not confirmed the KILL: %.*s", target.Via, maxReason, err)))
	}
	if k.Query {
		go p.AnnounceKill(context.WithoutCancel(ctx), Kill{ID: k.ID, Query: true, Done: true})
	}
	return nil
}

// killLocally executes a KILL of a connection of the local server, whose clients are given, and announces its success.
func (x *Exchange) killLocally(ctx context.Context, k Kill, connection uint32, clients []Client) error {
	p := x.s.port.proxy
	var target Client
	if i := slices.IndexFunc(clients, func(c Client) bool { return c.Connection == connection }); i >= 0 {
		target = clients[i]
	}
	text := "KILL "
	// A splitting port would take a closed link for a failure of the follower, and repeat the query on the master.
	if k.Query || (target.Link && target.Busy) {
		text = "KILL QUERY "
	}
	// The announcement has missed a forwarded session, and one of the read-only port that is named by the server's ID.
	var missed *session
	if k.Query && k.ID < firstHandshakeID && (target.Via != p.opt.Node || target.Port == p.ro.name) {
		missed = p.localSession(connection)
	}
	missed.notifyOfKill(Kill{Query: true})
	_, _, err := x.Query(fmt.Sprint(text, connection))
	missed.notifyOfKill(Kill{Query: true, Done: err == nil, Failed: err != nil})
	if err != nil {
		return err
	}
	result := Kill{ID: k.ID, Query: k.Query, Done: true}
	switch {
	case target.Port != p.rw.name && k.ID < firstHandshakeID: // a session of the read-write port can have the same ID on the master
		result.Done, result.Failed = false, true
	case !k.Query: // the target's node notices the closed connection
		return nil
	case target.Port == p.rw.name: // the session is known by its current ID
		result.ID = connection
	}
	go p.AnnounceKill(context.WithoutCancel(ctx), result)
	return nil
}

// notifyOfKill is like recordKill, for a caller that does not hold mu. The session can be nil.
func (s *session) notifyOfKill(k Kill) {
	if s != nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.recordKill(k)
	}
}

// killCaller is the session that sends a KILL.
type killCaller struct {
	Client
	listed bool // the session has read its server's process list
}

// resolveKillTarget returns the session that a KILL is meant for, and whether that session is on
// the local server. The last result is false if the target is ambiguous. The parameter known lists
// the sessions that the members have reported as possible targets (see AnnounceKill). The parameter
// sessions lists the clients of the local server.
func resolveKillTarget(caller killCaller, k Kill, known, sessions []Client) (target Client, local, ok bool) {
	candidates := slices.Clone(known)
	if caller.listed { // the process list shows the IDs of this server, not those of the others
		candidates = slices.DeleteFunc(candidates, func(c Client) bool { return c.Connection == k.ID })
	}
	if len(candidates) == 0 {
		return Client{Connection: k.ID}, true, true
	}
	// The session that currently has this ID on the local server is a candidate too. The exception
	// is a KILL QUERY whose ID equals the caller's current ID. The caller cannot be the target,
	// because its only running statement is the KILL itself.
	if i := slices.IndexFunc(sessions, func(c Client) bool { return c.Connection == k.ID }); i >= 0 && (!k.Query || k.ID != caller.Connection) {
		candidates = append(candidates, sessions[i])
	}
	switch {
	case caller.listed && k.ReadOnly && k.ID < firstHandshakeID: // the ID comes from this server's process list
		return Client{Connection: k.ID}, true, true
	case len(candidates) > 1 && !caller.listed:
		// A caller that has not read the process list knows only the IDs of its own sessions, so
		// the target must have the caller's user name and IP address. The target must also use the
		// caller's port, because a driver sends its KILL to the port that gave it the ID. An ID
		// from CONNECTION_ID() may be used on any port.
		candidates = slices.DeleteFunc(candidates, func(c Client) bool {
			return c.User != caller.User || c.Addr.Addr() != caller.Addr.Addr() || (c.Port != caller.Port && !c.KnowsID)
		})
	}
	if len(candidates) != 1 {
		return Client{}, false, false
	}
	target = candidates[0]
	if i := slices.IndexFunc(sessions, func(c Client) bool { return c.Addr == target.Addr && c.Via == target.Via && c.Port == target.Port }); i >= 0 {
		return sessions[i], true, true
	}
	return target, false, true
}

// startKill kills the command that the session's server is running, or the whole connection, in the
// background. It does nothing if no response is pending, or if an earlier KILL is still under way.
// The caller holds mu.
func (s *session) startKill(queryOnly bool) {
	if s.conversation.Pending() && !s.kill.delivering && s.port.proxy.opt.Members != nil {
		s.kill.delivering = true
		go s.deliverKill(s.server, s.target, Kill{ID: s.handshake.Greeting.Connection, Query: queryOnly})
	}
}

// deliverKill executes a KILL on a session's server, and retries until the KILL succeeds. The
// session's next command waits until then. Otherwise a delayed KILL QUERY could interrupt that next
// command.
func (s *session) deliverKill(server net.Conn, target Route, k Kill) {
	opt, member := &s.port.proxy.opt, s.port.proxy.opt.Node
	if target.Kind == RouteRemote {
		member = opt.Members.At(target.Addr)
	}
	for again := true; again; {
		ctx, cancel := context.WithTimeout(context.Background(), inspectTimeout)
		err := opt.Members.Kill(ctx, member, k)
		cancel()
		again = err != nil && await(nil, s.done, maxRetryDelay)
		s.mu.Lock()
		again = again && s.server == server
		s.kill.delivering = again
		s.changed.Broadcast()
		s.mu.Unlock()
	}
}
