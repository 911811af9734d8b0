package proxy

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"time"

	"github.com/phxsql/phxsql/internal/proxy/authcache"
	"github.com/phxsql/phxsql/internal/proxy/header"
	"github.com/phxsql/phxsql/internal/proxy/programs"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/state"
)

// Options configure a Proxy. Socket is required; zero values of the limits stand
// for the defaults.
type Options struct {
	// Socket is the path of the local server's Unix socket.
	Socket string
	// Gate reports whether this node may answer as the master at this moment:
	// it leads and its lease runs. It is called for each piece of data of a
	// local read-write session and must be cheap. Nil is always open.
	Gate func() bool
	// Key gives the local server's RSA key. Without it, plaintext clients
	// cannot log in for the first time to an account of
	// caching_sha2_password; TLS clients can.
	Key protocol.KeySource
	// TLS lets the TLS sessions of clients end at the proxy. Without it, TLS goes through
	// to the server, and such sessions cannot be followed.
	TLS Security
	// NeedsTLS reports whether the local server wants to see TLS when an account with this
	// user name logs in. Nil is always.
	NeedsTLS func(ctx context.Context, user string) bool
	// Inspector and Programs reveal the session state that the server does not report in responses.
	// Without an Inspector, sessions are not tracked and do not migrate.
	Inspector Inspector
	Programs  state.Programs
	// Trackers are the server's global settings for session tracking.
	Trackers state.TrackerSettings
	// Peer describes the member at a Route's address: the newest hop header that it supports, and
	// whether it passes TLS through to its server. Nil stands for the newest version, and no.
	Peer func(addr string) (v header.Version, passesTLS bool)
	// Outcomes tells what has become of commands whose master is lost. With nil nobody knows.
	Outcomes Outcomes
	// Revocations completes REVOKE statements before the local server's response is passed on. With
	// nil, no response waits.
	Revocations Revocations
	// Guard, if set, sees commands before they are sent to the local server.
	Guard Guard
	// Fresh waits until the local server has what was acknowledged to any client before the call, or,
	// with a lag, before a moment that is at most so long ago. Without it, reads never wait.
	Fresh func(ctx context.Context, lag time.Duration) error
	// SettleGTIDs, if set, precedes a statement that reads the GTID set of a follower.
	SettleGTIDs func(ctx context.Context) error
	// DialServer connects to the local server for a client, so that the server sees the
	// client's own address. It is used when SetClientAddresses asks for it. Without it, and
	// until then, every client is 'user'@'localhost' for the server.
	DialServer func(ctx context.Context, client netip.AddrPort) (net.Conn, error)
	// Member reports whether another member may be behind an address. Nil is any address.
	Member func(netip.Addr) bool
	// Trusted are networks whose connections begin with a PROXY protocol header, version 1 or
	// 2, that tells the client's address.
	Trusted []netip.Prefix
	// NativeHash is that of protocol.Config.
	NativeHash func(user string) []byte
	// Passwords are those that clients have logged in with; nil keeps none.
	Passwords *authcache.Cache
	// Visits is told of each login, refused login, and end of a session. It must not wait, nor call the
	// proxy. Nil: nobody is told.
	Visits func(Visit)
	// Aside answers some commands in place of the local server. Nil is none.
	Aside Aside
	// ProofFor returns the key with which this node proves to the member at an address, a Route's,
	// that a forwarded connection comes from a member. ProofsOf returns those with which a member
	// may have proved it here. They belong to this use alone. Without them no member takes what another one forwards.
	ProofFor func(addr string) []byte
	ProofsOf func(node uint64) [][]byte
	// Node is this node's id; it is told to the member that a connection is
	// forwarded to.
	Node uint64
	// HoldLimit is how long a new connection to the read-write port waits for
	// a master. It then gets an error packet.
	HoldLimit time.Duration
	// LoginLimit is how long a client may take from the server's greeting to
	// the end of its login, as far as the proxy can see it (TLS hides it).
	// The session is then ended.
	LoginLimit time.Duration
	// DialLimit is how long one attempt to connect to a member may take.
	DialLimit time.Duration
	// DrainGrace is how long a session must have been quiet before Drain
	// closes it without a command to answer.
	DrainGrace time.Duration
	// MaxSessions limits each port's sessions, waiting ones included. What is
	// above gets error 1040.
	MaxSessions int
	// ServerSessions limits the sessions of both ports with the local server,
	// so that what its limit leaves over stays free for others. What is above
	// gets error 1040 at once. Zero is no limit.
	ServerSessions int
	// Logger gets events: Info for changes of the routes, cuts and drains,
	// Warn for what is refused, Debug for single sessions. Nil discards them.
	Logger *slog.Logger
}

// Defaults of the options.
const (
	DefaultHoldLimit   = 10 * time.Second
	DefaultLoginLimit  = 10 * time.Second
	DefaultDialLimit   = 2 * time.Second
	DefaultDrainGrace  = 15 * time.Millisecond
	DefaultMaxSessions = 10_000
)

// Limits that are not options.
const (
	// hopPatience is how long a connection that is about to be forwarded may
	// take to show that it was forwarded already. A client says nothing before
	// the greeting, so it waits for this long; a member speaks at once. If a
	// header is later than that, the session turns back when it comes.
	hopPatience = time.Millisecond
	// retryFirst and retryLast bound the pause between two attempts to reach a
	// server whose route is known.
	retryFirst = 5 * time.Millisecond
	retryLast  = 100 * time.Millisecond
	// aloneLimit is how long a master that is lost may look well.
	aloneLimit = 3 * time.Second
	// epochLimit is how long this node may take to hear of an epoch whose master serves already.
	epochLimit = 500 * time.Millisecond
	// gateLimit is how long an answer is held back when the gate closes. It is longer than a master
	// keeps its server without a lease.
	gateLimit = 2 * time.Second
	// errorLimit bounds the writing of an error packet to a client.
	errorLimit = 200 * time.Millisecond
	// lastWords is how long the proxy of an old master may take, when there is another one, to give
	// the answer that a client waits for, or to say that there will be none.
	lastWords = time.Second
	// lingerLimit is how long a connection that was ended is kept to take in
	// what the client had still sent: a close with unread bytes would be a
	// reset, which can destroy the answer on its way.
	lingerLimit = 500 * time.Millisecond
	// cutLimit bounds how long Cut waits for the sessions to be gone.
	cutLimit = time.Second
	// settleTime is the age from which a draining session may be closed with
	// an answer: drivers do not expect the end right behind the login.
	settleTime = 50 * time.Millisecond
	// loginGrace is how long a draining session may be silent in its login: some
	// health checks connect and never log in.
	loginGrace = 250 * time.Millisecond
	// restlessGrace is how long a client that has begun something must have been quiet: on a busy
	// machine it takes a while until the next command comes.
	restlessGrace = 500 * time.Millisecond
	// darkGraces is how many times DrainGrace a session must have been quiet
	// that cannot be followed.
	darkGraces = 3
	// sweepPause is the time between two looks at a draining port's sessions.
	sweepPause = 5 * time.Millisecond
	// askPause is the shortest time between two calls of Busy.
	askPause = 120 * time.Millisecond
	// inspectLimit bounds one inspection of sessions. inspectPause is the longest pause between two.
	inspectLimit = 5 * time.Second
	inspectPause = 250 * time.Millisecond
	// returnLimit bounds the reading of unexecuted commands after the end of a session.
	returnLimit = 5 * time.Second
	// acceptPause is the pause after a failed accept (no file descriptors).
	acceptPause = 50 * time.Millisecond
)

func (o Options) withDefaults() Options {
	for _, d := range []struct {
		v   *time.Duration
		def time.Duration
	}{
		{&o.HoldLimit, DefaultHoldLimit}, {&o.LoginLimit, DefaultLoginLimit}, {&o.DialLimit, DefaultDialLimit},
		{&o.DrainGrace, DefaultDrainGrace},
	} {
		if *d.v == 0 {
			*d.v = d.def
		}
	}
	if o.MaxSessions == 0 {
		o.MaxSessions = DefaultMaxSessions
	}
	if o.ProofFor == nil {
		o.ProofFor = func(string) []byte { return nil }
	}
	if o.ProofsOf == nil {
		o.ProofsOf = func(uint64) [][]byte { return nil }
	}
	if o.Peer == nil {
		o.Peer = func(string) (header.Version, bool) { return header.Notices, false }
	}
	if o.Programs == nil {
		o.Programs = programs.New(programs.Source{CatchUp: func(context.Context) error { return errors.ErrUnsupported }})
	}
	if o.Gate == nil {
		o.Gate = func() bool { return true }
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	return o
}
