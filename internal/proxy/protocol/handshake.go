package protocol

import (
	"bytes"
	"crypto/rsa"
	"encoding/binary"
	"fmt"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/authcache"
)

// Phase is the part of the protocol that a session is in.
type Phase uint8

// The phases, in order.
const (
	PhaseGreeting Phase = iota // the server's first packet comes next
	PhaseLogin                 // the client's handshake response comes next
	PhaseAuth                  // the authentication exchange, up to OK or ERR
	PhaseCommand               // commands and responses; see Conversation
	PhaseOpaque                // bytes are relayed without parsing, for example those of a clone
)

// MaxLoginPacket limits the size of a packet in the connection phase. A longer packet ends the
// session.
const MaxLoginPacket = 256 << 10

const capsCompress = wire.CapCompress | wire.CapZstdCompress

// KeySource returns the private key for the server's public_key.pem. It is called on demand, because
// the server creates the key at its first start.
type KeySource func() (*rsa.PrivateKey, error)

// Config describes the proxy's role in a handshake.
type Config struct {
	// Key and Passwords are nil if the session is forwarded to another member, whose proxy handles
	// the password.
	Key       KeySource
	Passwords *authcache.Cache
	// OwnKey returns the key that the proxy offers in place of the server's, so that it can read the password of a
	// full authentication. If OwnKey is nil, the session does not keep such a password.
	OwnKey KeySource
	// NativeHash is optional. It returns an account's mysql_native_password hash if the proxy
	// converts that account's logins to caching_sha2_password, and nil otherwise.
	NativeHash func(user string) []byte
	// RequireTLS is set if clients must use TLS.
	RequireTLS bool
	// OverTCP is set if the local server is not reached through its Unix socket.
	OverTCP bool
	// PassCompression leaves compression to the server. The proxy then cannot parse a compressed
	// session; see PhaseOpaque.
	PassCompression bool
	// NoCompression removes the capabilities for compression from the greeting.
	NoCompression bool
	// Track makes the proxy request CLIENT_SESSION_TRACK from the server, even if the client has
	// not requested that capability.
	Track bool
}

// Handshake tracks the connection phase, and the authentication of COM_CHANGE_USER. Only Config and
// Phase may be changed by the caller.
type Handshake struct {
	Config
	Phase    Phase
	Greeting wire.Greeting
	Login    wire.Login // the login packet as the client sent it
	// Caps holds the capabilities negotiated with the client, except for the compression flags,
	// which are in Compression.
	Caps, Compression uint32
	// Secure is set if the proxy terminates the client's TLS.
	Secure bool
	// Status and Schema are the status flags and the default schema at the end of the last login.
	Status uint16
	Schema string

	serverTLS     bool // the proxy's connection to the server also uses TLS
	auth          authentication
	in            Assembler
	seq           byte // sequence number of the last packet, as the client sees it
	clientWaiting bool // the last packet came from the client
}

// Step is the result of one packet in a handshake.
type Step struct {
	ToServer, ToClient []byte
	StartTLS           bool // the caller must start TLS with the client, and call TLSStarted
	LoggedIn           bool
	Refused            *wire.Error // the server's error, if it refused the login
}

// FromServer consumes server bytes up to the end of the handshake, and returns the rest.
func (h *Handshake) FromServer(b []byte) (step Step, rest []byte) {
	for len(b) > 0 && h.Phase < PhaseCommand {
		var packet []byte
		if packet, b = h.in.Next(b); packet == nil {
			break
		}
		packet[3] += h.auth.shift
		h.seq, h.clientWaiting = packet[3], false
		if h.bridgeServer(packet[wire.HeaderSize:], &step) {
			continue
		}
		if key, ok := h.replaceKey(packet); ok {
			packet = key
		} else if len(packet) > wire.HeaderSize {
			packet = truncate(packet, len(h.serverPacket(packet[wire.HeaderSize:], &step)))
		}
		step.ToClient = append(step.ToClient, packet...)
	}
	return step, b
}

// serverPacket handles a handshake packet from the server, and returns the payload for the client.
// It may modify the given payload in place.
func (h *Handshake) serverPacket(payload []byte, step *Step) []byte {
	a := &h.auth
	if h.Phase == PhaseGreeting {
		h.Phase = PhaseOpaque // stop parsing, unless the packet turns out below to be a valid greeting
		if g, ok := wire.ParseGreeting(payload); ok {
			if h.NoCompression {
				wire.ClearCapabilities(payload, capsCompress)
				g.Capabilities &^= capsCompress
			}
			h.Greeting = g
			h.Phase = PhaseLogin
			a.nonce = g.Nonce
		} else if payload[0] == wire.MarkERR {
			step.Refused, _ = wire.ParseError(payload)
		}
		return payload
	}
	a.fast = false
	switch payload[0] {
	case wire.MarkOK:
		step.LoggedIn = true
		return h.loggedIn(payload)
	case wire.MarkERR:
		step.Refused, _ = wire.ParseError(payload)
	case wire.MarkEOF, wire.MarkNextFactor:
		if plugin, nonce, ok := bytes.Cut(payload[1:], []byte{0}); ok {
			a.plugin = string(plugin)
			a.nonce = bytes.Clone(wire.TrimNUL(nonce))
			a.full = false
			a.sent, a.keys = nil, nil
		}
	case wire.MarkMore:
		a.full = a.plugin == wire.CachingSHA2 && bytes.Equal(payload[1:], []byte{wire.PerformFullAuth})
		if a.full && h.supplyPassword(step) {
			payload[1] = wire.FastAuthSuccess
		}
		a.fast = bytes.Equal(payload[1:], []byte{wire.FastAuthSuccess})
	}
	return payload
}

func (h *Handshake) loggedIn(payload []byte) []byte {
	h.Passwords.Learn(h.Login.User, h.auth.password)
	h.auth.password = nil
	h.keepAcceptedPassword()
	var r Result
	if !r.parse(payload) || h.Caps&capsCompress != 0 {
		h.Phase = PhaseOpaque
		return payload
	}
	h.Phase = PhaseCommand
	h.Status = r.Status
	h.Schema = h.Login.Database
	r.FilterChanges(func(c Change) bool {
		if c.Tracker == TrackSchema {
			h.Schema = string(c.Value)
		}
		return h.Caps&wire.CapSessionTrack != 0
	})
	return r.Append(payload[:0])
}

// FromClient consumes a whole client packet. If it returns an error, the session must end, and the
// returned Step may hold an ERR packet for the client.
func (h *Handshake) FromClient(packet []byte) (step Step, err error) {
	h.seq = packet[3]
	switch h.Phase {
	case PhaseLogin:
		step, err = h.login(packet)
	case PhaseAuth:
		step, err = h.authenticate(packet)
	default:
		err = fmt.Errorf("read login: the client sent data before the greeting: %w", ErrProtocol)
	}
	h.clientWaiting = len(step.ToClient) == 0
	return step, err
}

// login consumes an SSL request or a handshake response.
func (h *Handshake) login(packet []byte) (Step, error) {
	l, ok := wire.ParseLogin(packet[wire.HeaderSize:])
	switch {
	case l.TLS && h.Secure:
		return Step{}, fmt.Errorf("read login: second SSL request: %w", ErrProtocol)
	case l.TLS:
		return Step{StartTLS: true}, nil
	case !h.Secure && h.RequireTLS:
		return h.refuseWithoutTLS()
	case !ok: // the server might accept it, for example as an SSL request, without the proxy's checks
		return h.refuse(wire.CodeBadHandshake, "08S01", "Bad handshake")
	}
	h.Login = l
	h.Phase = PhaseAuth
	h.Caps = l.Capabilities & h.Greeting.Capabilities
	h.auth.plugin, h.auth.response = l.Plugin, l.AuthResponse
	step := h.forward(packet)
	if !h.PassCompression {
		h.Compression, h.Caps = h.Caps&capsCompress, h.Caps&^capsCompress
	}
	h.adjust(step.ToServer, h.serverTLS)
	h.requestPassword(step.ToServer)
	h.readPassword(l.AuthResponse)
	return step, nil
}

func (h *Handshake) refuseWithoutTLS() (Step, error) {
	return h.refuse(wire.CodeSecureTransportRequired, "HY000",
		"connections without TLS are not allowed (proxy.require_tls); connect with --ssl-mode=REQUIRED")
}

// adjust edits the capability flags in a client's handshake response or SSL request before the
// packet goes to the server. It sets the flags for TLS, compression and session tracking as the
// proxy needs them.
func (h *Handshake) adjust(packet []byte, tls bool) {
	caps := binary.LittleEndian.Uint32(packet[wire.HeaderSize:]) &^ wire.CapSSL
	if tls {
		caps |= wire.CapSSL
	}
	if !h.PassCompression {
		caps &^= capsCompress
	}
	if h.Track && caps&capsCompress == 0 {
		caps |= wire.CapSessionTrack
	}
	binary.LittleEndian.PutUint32(packet[wire.HeaderSize:], caps)
}

// TLSRequest converts the client's handshake response into an SSL request for the server. The
// server reads the session's capability flags from this request.
func (h *Handshake) TLSRequest(login []byte) []byte {
	request := wire.AppendPacket(nil, 1, login[wire.HeaderSize:][:wire.TLSRequestSize])
	h.adjust(request, true)
	return request
}

// TLSStarted records that TLS has started with the client. The parameter toServer is true if TLS
// has also started with the server.
func (h *Handshake) TLSStarted(toServer bool) {
	h.Secure, h.serverTLS = true, toServer
	if !toServer {
		h.auth.shift = 1
	}
}

// ServerTLSStarted records that TLS has started with the server, before the login of a client
// without TLS. The server then expects a cleartext password, which the proxy decrypts with the
// given key.
func (h *Handshake) ServerTLSStarted(key KeySource) {
	h.serverTLS, h.Key = true, key
	h.auth.shift-- // the client has not sent the SSL request
}

// ChangeUser begins the authentication for a COM_CHANGE_USER. It may modify the payload.
func (h *Handshake) ChangeUser(payload []byte) {
	h.Login = wire.ParseChangeUser(payload, h.Caps)
	h.Phase = PhaseAuth
	h.seq = 0
	h.clientWaiting = true
	h.auth = authentication{change: true, nonce: h.auth.nonce, plugin: h.Login.Plugin, response: h.Login.AuthResponse}
	h.requestPassword(payload)
	h.readPassword(h.Login.AuthResponse)
}

// Connecting reports whether the first login is incomplete.
func (h *Handshake) Connecting() bool { return h.Phase < PhaseCommand && !h.auth.change }

// Resumable reports whether another server can complete the session's login or COM_CHANGE_USER. That is
// possible if the client has sent its credentials and is waiting for the result.
func (h *Handshake) Resumable() bool {
	return h.Phase == PhaseAuth && (h.clientWaiting || h.auth.fast)
}

// Relogin returns the handshake response with which the proxy logs in to another server. The caller
// must add the scramble. If the client has already completed its login, the response names no
// default schema, because the proxy restores the session's current schema afterward.
func (h *Handshake) Relogin() wire.Login {
	l := h.Login
	l.Capabilities, l.Plugin = h.Caps&^wire.CapSSL, wire.CachingSHA2
	if h.Track {
		l.Capabilities |= wire.CapSessionTrack
	}
	if !h.Resumable() {
		l.Database = ""
	}
	if l.Database != "" { // COM_CHANGE_USER does not need the capability
		l.Capabilities |= wire.CapConnectWithDB
	}
	return l
}

// Moved records that the proxy has logged in to another server. The parameter ok is that server's
// OK packet. If the client is still waiting for the result of its login (see Resumable), the
// returned step completes that login.
func (h *Handshake) Moved(g wire.Greeting, serverTLS bool, ok []byte) (step Step) {
	h.Greeting = g
	h.serverTLS = serverTLS
	h.in = Assembler{}
	if !h.Resumable() {
		return step
	}
	h.auth.password, h.auth.sent = nil, nil // this server has not checked what the client sent in a full authentication
	if a := &h.auth; a.plugin == wire.CachingSHA2 && !a.fast && !a.full && len(a.response) > 1 {
		h.seq++
		step.ToClient = wire.AppendPacket(nil, h.seq, []byte{wire.MarkMore, wire.FastAuthSuccess})
	}
	return Step{ToClient: wire.AppendPacket(step.ToClient, h.seq+1, h.loggedIn(ok)), LoggedIn: true}
}

// ErrorSeq returns the sequence number for an ERR packet. It also reports whether the client is
// waiting for a packet.
func (h *Handshake) ErrorSeq() (byte, bool) {
	if h.Phase == PhaseGreeting {
		return 0, true
	}
	return h.seq + 1, h.Resumable()
}

// forward passes a client packet on, with the server's sequence number.
func (h *Handshake) forward(packet []byte) Step {
	packet = bytes.Clone(packet)
	packet[3] -= h.auth.shift
	return Step{ToServer: packet}
}

func (h *Handshake) refuse(code uint16, state, reason string) (Step, error) {
	e := wire.Error{Code: code, State: state, Message: "phxsql: " + reason}
	return Step{ToClient: wire.AppendError(nil, h.seq+1, e)}, &e
}
