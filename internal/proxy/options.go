package proxy

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/credential"
	"github.com/phxsql/phxsql/internal/platform/socket"
	"github.com/phxsql/phxsql/internal/proxy/authcache"
	"github.com/phxsql/phxsql/internal/proxy/freshness"
	"github.com/phxsql/phxsql/internal/proxy/programs"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/state"
)

// Options configures a Proxy. Socket is required. A limit that is zero takes its default value.
type Options struct {
	// Socket is the path of the local server's Unix socket.
	Socket string
	// Gate reports whether this node is currently allowed to respond as the master, that is,
	// whether it is the leader and has a valid lease. Gate is called for each chunk of data in a
	// local read-write session, and must be cheap. If Gate is nil, the node may always respond.
	Gate func() bool
	// Key returns the local server's RSA key. Without the key, clients need TLS to complete their
	// first login to a caching_sha2_password account.
	Key protocol.KeySource
	// TLS terminates the TLS of clients. It is required.
	TLS Security
	// Source decides how clients are relayed on a RouteExternal.
	Source Source
	// NeedsTLS reports whether the local server requires TLS for accounts with this user name. If
	// NeedsTLS is nil, the proxy assumes that every account requires TLS.
	NeedsTLS func(ctx context.Context, user string) bool
	// Inspector and Programs reveal session state that the server does not report in its responses.
	// Inspector lists a session's locks, temporary tables and user variables. Programs tells what
	// stored programs may have changed. Without an Inspector, sessions are not tracked and do not
	// migrate.
	Inspector Inspector
	Programs  state.Programs
	// Trackers are the server's global settings for session tracking.
	Trackers state.TrackerSettings
	// Outcomes determines the outcome of commands whose master was lost. If Outcomes is nil, the
	// outcome of these commands is reported as unknown.
	Outcomes Outcomes
	// Recovery, if set, lets named locks and open transactions continue on the next master. It requires Outcomes.
	Recovery Recovery
	// RecoveryTime is the unit of the time that a new master waits for their claims; see
	// phaseLimits.
	RecoveryTime time.Duration
	// ExplainLoss, if set, asks a member why its server has closed a connection. It may block briefly.
	ExplainLoss func(ServerConnection) Loss
	// Split configures the splitting port; see ServeSplit.
	Split SplitOptions
	// Guard, if set, sees commands before they are sent to the local server.
	Guard Guard
	// RecordedVariables names the session variables whose changes Proxy.Variables returns.
	RecordedVariables []string
	// Fresh waits until the local server has applied every write that was acknowledged before the
	// call. A nonzero lag allows the server's data to be stale by up to that duration. If Fresh is
	// nil, reads never wait.
	Fresh func(ctx context.Context, lag time.Duration) error
	// HasPendingDDL, if set, reports whether the log has a statement that the local server may not
	// have applied.
	HasPendingDDL func() bool
	// HasSource, if set, reports whether the cluster replicates from another server, or has been
	// superseded by one. That server acknowledges writes before Fresh can know of them.
	HasSource func() bool
	// Confirmer, if set, confirms that the master has committed what a fresh read has seen.
	Confirmer *freshness.Confirmer
	// AccountChanges, if set, lets the logins of the read-only port wait for the current accounts.
	AccountChanges AccountChanges
	// IsLogReader, if set, reports whether a user reads the binary log. It calls beforeWait before
	// it blocks.
	IsLogReader func(user string, beforeWait func()) bool
	// Staleness returns an upper bound on the staleness of the local server's data, or
	// freshness.Unknown. It is called for each read on the read-only port, and must be cheap. If it is
	// nil, the staleness is unknown.
	Staleness func() time.Duration
	// AwaitCompleteGTIDSet, if set, waits until a follower's gtid_executed includes all
	// transactions that the follower has applied in batches. It is called before a statement that
	// reads gtid_executed.
	AwaitCompleteGTIDSet func(ctx context.Context) error
	// PublishGTIDsEagerly, if set, makes a follower add the GTIDs of each applied batch to
	// gtid_executed without delay. It is called before a statement that uses
	// WAIT_FOR_EXECUTED_GTID_SET(). The returned function is called when the statement has ended.
	PublishGTIDsEagerly func() (done func())
	// DialServer connects to the local server in such a way that the server sees the client's own
	// address. DialServer is used only if it is enabled with SetClientAddresses. Otherwise the
	// server sees every client as 'user'@'localhost'.
	DialServer func(ctx context.Context, client netip.AddrPort, loops *socket.Loops) (net.Conn, error)
	// Generation, if set, identifies the current values of the local server's global variables. If two calls return the
	// same number, other than 0, no value has changed between them. Without it, the server confirms each session's defaults.
	Generation func() uint64
	// ConfirmInterval is how often the server confirms the defaults of a new session although Generation is unchanged.
	// It limits the effect of a global variable that somebody else sets with the agent's account.
	ConfirmInterval time.Duration
	// AddressFault, if set, returns the reason why DialServer cannot pass addresses on this system, or nil.
	// It requires LocalCredentials.
	AddressFault func() error
	// Member reports whether an IP address may belong to another member. If this function is nil,
	// the proxy assumes that any address may belong to a member.
	Member func(netip.Addr) bool
	// Trusted holds the networks of trusted load balancers. Connections from these networks begin
	// with a PROXY protocol header (version 1 or 2) that carries the client's address.
	Trusted []netip.Prefix
	// NativeHash returns an account's mysql_native_password hash, if the proxy converts that
	// account's logins to caching_sha2_password; see protocol.Config.NativeHash.
	NativeHash func(user string) []byte
	// Passwords is the cache of the passwords that clients have logged in with. If it is nil, no
	// passwords are cached.
	Passwords *authcache.Cache
	// Credentials returns the master's accounts that a user name can log in to. The proxy uses them
	// to check a password before it logs in for a migrating session. If Credentials is nil, the
	// proxy logs in without that check, and mysql_native_password sessions do not migrate.
	Credentials func(ctx context.Context, user string) ([]credential.Account, error)
	// LocalCredentials is like Credentials, but reads the local server. It may be nil.
	LocalCredentials func(ctx context.Context, user string) ([]credential.Account, error)
	// Lockouts, if set, applies FAILED_LOGIN_ATTEMPTS to the whole cluster.
	Lockouts Lockouts
	// Writable reports whether the local server may accept writes. While Writable returns true, the
	// proxy itself must refuse writes on the read-only port. Writable is called for each command on
	// that port, and must be cheap. If it is nil, only the server refuses writes.
	Writable func() bool
	// WritesLocally reports whether this follower has cleared super_read_only so that the node can
	// make changes of its own. The proxy then refuses writes on the read-only port. It also refuses
	// statements that the server would write to its binary log, such as FLUSH STATUS. Like
	// Writable, it must be cheap, and may be nil.
	WritesLocally func() bool
	// Searches, if set, refuses the full-text searches that could miss rows.
	Searches SearchGuard
	// Counters, if set, keeps the next master from generating an AUTO_INCREMENT value again.
	Counters Counters
	// Outage, if set, may explain to a refused client why the read-write port has no route. It returns
	// "" if it has nothing to add, and must not block.
	Outage func() string
	// Promoting, if set, reports whether an elected node is running and prepares to become the master. The commands
	// of existing sessions then wait beyond HoldLimit. It must not block.
	Promoting func() bool
	// PeerRecovers, if set, is like Promoting, and reports whether another member is in its
	// recovery phase.
	PeerRecovers func() bool
	// OnConnection, if set, is called for each login, failed login and end of a session. It must not
	// block or call the proxy.
	OnConnection func(ConnectionEvent)
	// OnCommand, if set, is called for each command that SetLogging selects. It must not block or call the
	// proxy.
	OnCommand func(CommandEvent)
	// Members, if set, lets KILL find the sessions of other members.
	Members Members
	// Interceptor, if set, responds to some commands in place of the local server.
	Interceptor Interceptor
	// ServesStreams reports whether the local Interceptor can serve a binary log stream to a session that is forwarded to the
	// master. It may block until ctx ends. If it is nil, the master serves such streams.
	ServesStreams func(ctx context.Context) bool
	// Binder, if set, supplies values to some prepared statements of the local server.
	Binder Binder
	// ShownTables, if its function is set, edits the result of SHOW CREATE TABLE on the read-only port.
	ShownTables RowEditor
	// SetGlobals, if set, handles an administrator's SET GLOBAL in place of the local server.
	SetGlobals SetGlobals
	// Locate returns the IP addresses and port to dial for a member's advertised address. It must
	// not block. If it is nil, the advertised address is dialed.
	Locate func(addr string) ([]string, error)
	// SigningKeyFor and VerificationKeysOf supply the keys that authenticate forwarded connections.
	// SigningKeyFor returns the key that this node uses when it forwards to the member at addr.
	// VerificationKeysOf returns the keys that this node accepts from the given member. The keys
	// must not be used for anything else. Without keys, no member accepts forwarded connections.
	SigningKeyFor      func(addr string) []byte
	VerificationKeysOf func(node uint64) [][]byte
	// PredatesEncryption, if set, reports whether the member at addr runs a release that accepts TLS
	// only for clients that use TLS. It must not block.
	PredatesEncryption func(addr string) bool
	// Node is this node's ID, which is sent to the member that a connection is forwarded to.
	Node uint64
	// HoldLimit is how long a new connection to the read-write port waits for a master. After that
	// time, the client gets an error packet.
	HoldLimit time.Duration
	// LoginLimit is the time allowed between the server's greeting and the end of the client's
	// login. A session that exceeds the limit is closed. The limit covers only the part of the
	// login that the proxy can observe.
	LoginLimit time.Duration
	// DialLimit is how long one attempt to connect to a member may take.
	DialLimit time.Duration
	// DrainGrace is how long a session must be idle before Drain closes it, or examines it
	// again, without waiting for its next command.
	DrainGrace time.Duration
	// MaxSessions limits each port's sessions, including waiting ones. Further connections get
	// error 1040.
	MaxSessions int
	// ServerSessions returns the limit on the sessions that both ports open on the local server, so
	// that the server keeps some connections free for other uses. Further connections get error 1040
	// without waiting. If it is nil, there is no limit.
	ServerSessions func() int
	// SpareSessions is the number of extra sessions that are allowed beyond MaxSessions and
	// ServerSessions. Only users that MayUseSpare accepts can use them. If MayUseSpare is nil, no
	// user can.
	SpareSessions int
	MayUseSpare   func(ctx context.Context, user string) bool
	// UserSessions returns the server's limit on the sessions of a user name, or 0 if there is none. It may be nil.
	UserSessions func(ctx context.Context, user string) int
	// EndSession kills a session of the local server, and returns when it has ended. It may be nil.
	EndSession func(ctx context.Context, connection uint32) error
	// Logger receives route changes, forced closes and drains at level Info, refusals at Warn, and
	// events of individual sessions at Debug. If it is nil, nothing is logged.
	Logger *slog.Logger
}

// Defaults of the options.
const (
	DefaultHoldLimit    = 10 * time.Second
	DefaultLoginLimit   = 10 * time.Second
	DefaultDialLimit    = 2 * time.Second
	DefaultDrainGrace   = 15 * time.Millisecond
	DefaultRecoveryTime = time.Second
	DefaultMaxSessions  = 10_000

	DefaultConfirmInterval = time.Second
)

// These limits are fixed, and cannot be changed through Options.
const (
	// minRetryDelay and maxRetryDelay bound the backoff between attempts to reach a server whose
	// route is known.
	minRetryDelay = 5 * time.Millisecond
	maxRetryDelay = 100 * time.Millisecond
	// masterLossTimeout is the longest time that this node can take to notice that the master has
	// failed.
	masterLossTimeout = 3 * time.Second
	// epochTimeout limits a wait that follows when the master's server closes a connection. The
	// proxy waits for a new epoch in the replicated log, which would show that the server has
	// stopped being the master; see migration.checkEpoch.
	epochTimeout = 500 * time.Millisecond
	// gateTimeout is the longest time that a response is held back while this node has no valid
	// lease as the master; see Options.Gate. A master whose lease has expired stops its mysqld in
	// less than this time.
	gateTimeout = 2 * time.Second
	// errorWriteTimeout bounds the writing of an error packet to a client.
	errorWriteTimeout = 200 * time.Millisecond
	// oldMasterGrace is how long a session waits for the old master's proxy after a change of
	// master. Within that time, the old master's proxy can deliver a pending response, or report
	// that no response will come.
	oldMasterGrace = time.Second
	// lingerTimeout is how long the connection of an ended session stays open to consume what the
	// client has already sent. Closing with unread bytes would reset the connection, which can
	// destroy a response in transit.
	lingerTimeout = 500 * time.Millisecond
	// cutTimeout limits how long Cut waits for the sessions to close.
	cutTimeout = time.Second
	// minDrainAge is the minimum age of a session that a drain closes immediately after a response.
	// A younger session stays open, because drivers do not expect to be disconnected right after
	// the login.
	minDrainAge = 50 * time.Millisecond
	// loginGrace is how long a drain waits for a session that is idle during its login. The wait is
	// limited because some health checks connect and never log in. A busy client can need most of it to set up TLS.
	loginGrace = time.Second
	// nextCommandGrace is how long a drain waits for an idle client that is expected to send
	// another command. After this time, the session is closed. The wait is needed because a busy
	// machine can delay the command.
	nextCommandGrace = 500 * time.Millisecond
	// sweepInterval is how often a drain checks the sessions of a port.
	sweepInterval = 5 * time.Millisecond
	// busyInterval is the shortest time between two calls of Recovery.LockWaiters. More frequent reads
	// of INNODB_TRX would return the same stale result forever.
	busyInterval = 120 * time.Millisecond
	// inspectTimeout limits one inspection, a query for the locks and other resources that the
	// sessions hold. inspectPause is the longest pause between two inspections.
	inspectTimeout = 5 * time.Second
	inspectPause   = 250 * time.Millisecond
	// returnTimeout limits how long the proxy reads from the client of an ended session, to consume
	// the rest of a long command; see inbound.skipLongCommand.
	returnTimeout = 5 * time.Second
	// acceptRetryDelay is the delay after a failed accept, for example when file descriptors run
	// out.
	acceptRetryDelay = 50 * time.Millisecond
)

func (o Options) withDefaults() Options {
	for _, d := range []struct {
		v   *time.Duration
		def time.Duration
	}{
		{&o.HoldLimit, DefaultHoldLimit}, {&o.LoginLimit, DefaultLoginLimit}, {&o.DialLimit, DefaultDialLimit},
		{&o.DrainGrace, DefaultDrainGrace}, {&o.RecoveryTime, DefaultRecoveryTime},
		{&o.ConfirmInterval, DefaultConfirmInterval},
	} {
		if *d.v == 0 {
			*d.v = d.def
		}
	}
	o.MaxSessions = cmp.Or(o.MaxSessions, DefaultMaxSessions)
	if o.SigningKeyFor == nil {
		o.SigningKeyFor = func(string) []byte { return nil }
	}
	if o.VerificationKeysOf == nil {
		o.VerificationKeysOf = func(uint64) [][]byte { return nil }
	}
	if o.Programs == nil {
		o.Programs = programs.New(programs.Source{CatchUp: func(context.Context) error { return errors.ErrUnsupported }})
	}
	if o.Staleness == nil {
		o.Staleness = func() time.Duration { return freshness.Unknown }
	}
	if o.Promoting == nil {
		o.Promoting = func() bool { return false }
	}
	if o.Gate == nil {
		o.Gate = func() bool { return true }
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	return o
}
