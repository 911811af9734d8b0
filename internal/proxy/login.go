package proxy

import (
	"crypto/rsa"
	"fmt"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// login is the state of an authentication exchange: the one that opens the
// connection, or that of COM_CHANGE_USER.
//
// The server sees a Unix socket. caching_sha2_password takes that for safe, so
// that in a full authentication the server wants the password in plain text. A
// client on plaintext TCP sends it encrypted with the server's public key, which
// it asks for if it does not have it. The proxy answers that question and
// decrypts; the sequence numbers that this costs are hidden from both sides.
// (sha256_password trusts nothing but TLS: the server does the exchange itself.)
type login struct {
	change bool
	// key gives the server's RSA key; nil on the way to another member, whose
	// proxy does this part.
	key    KeySource
	nonce  []byte
	plugin string
	full   bool // caching_sha2_password asked for the password itself
	fast   bool // it has said that it knows the password: nothing but OK is to come
	user   string
	// answer is what the client has made of its password and the nonce.
	answer []byte
	// known are the passwords of earlier logins; nil on the way to another member.
	known *Passwords
	// given is the password itself, if the client has sent it or the proxy knew it.
	given []byte
	// shift is how far the client's sequence numbers are ahead of the server's.
	shift byte
	in    []byte // client bytes that are no whole packet yet
	seen  []byte // beginning of the server's packet in progress, with its header
}

// KeySource gives the private key that belongs to the server's public_key.pem.
// It is called when a client needs it: the server makes its key files at its
// first start.
type KeySource func() (*rsa.PrivateKey, error)

const (
	maxLoginPacket = 256 << 10 // a longer packet of a client's login ends the session
	maxLoginSeen   = 1024      // of a server packet in a login; what is behind is not looked at
)

// serverLogin takes server bytes before phaseCommand and returns those that are
// left when the phase changes. It rewrites sequence numbers in place.
func (t *talk) serverLogin(b []byte) []byte {
	h, l := &t.fromSrv, &t.login
	for len(b) > 0 {
		if h.skip == 0 {
			b = t.loginHeader(b)
			continue
		}
		d := min(h.skip, len(b))
		if room := maxLoginSeen - len(l.seen); room > 0 {
			l.seen = append(l.seen, b[:min(d, room)]...)
		}
		h.skip -= d
		end := &b[d-1]
		b = b[d:]
		if h.skip == 0 {
			t.loginPacket(l.seen[wire.HeaderSize:], end)
			l.seen = l.seen[:0]
			if t.phase == phaseCommand || t.phase == phaseOpaque {
				return b
			}
		}
	}
	return nil
}

// loginHeader takes bytes of a packet header from b.
func (t *talk) loginHeader(b []byte) []byte {
	h, l := &t.fromSrv, &t.login
	for i := range b {
		if len(l.seen) == wire.HeaderSize-1 {
			b[i] += l.shift
			t.lastSeq, t.turn = b[i], server
		}
		l.seen = append(l.seen, b[i])
		if len(l.seen) == wire.HeaderSize {
			if h.skip = wire.PayloadLen(l.seen); h.skip == 0 {
				l.seen = l.seen[:0]
			}
			return b[i+1:]
		}
	}
	return nil
}

// loginPacket looks at a whole packet of the server. Its last byte is still on its way to
// the client.
func (t *talk) loginPacket(p []byte, end *byte) {
	l := &t.login
	if t.phase == phaseGreeting {
		g, ok := wire.ParseGreeting(p)
		if !ok { // an ERR packet, or a protocol that is not known
			t.phase = phaseOpaque
			return
		}
		t.greet, t.phase = g, phaseLogin
		l.nonce, l.plugin = g.Nonce, g.Plugin
		return
	}
	switch p[0] {
	case wire.MarkOK:
		t.loggedIn(p)
		t.visit.loggedIn()
	case wire.MarkERR:
		l.fast = false
		t.visit.refuse(p)
	case wire.MarkEOF, wire.MarkNextFactor:
		c := wire.Cursor{Rest: p[1:]}
		if name := c.CString(); !c.Bad {
			l.plugin, l.nonce, l.full = string(name), append([]byte(nil), wire.TrimNUL(c.Rest)...), false
		}
	case wire.MarkMore:
		l.fast = len(p) == 2 && p[1] == wire.FastOK
		l.full = l.plugin == wire.CachingSHA2 && len(p) == 2 && p[1] == wire.AskFull
		if l.full && t.tellPassword() {
			*end = wire.FastOK
		}
	}
}

// tellPassword answers the server's question for the password itself, if the client has
// proved that it knows a password of an earlier login. The client is told that the server
// had it in its memory.
func (t *talk) tellPassword() bool {
	l := &t.login
	password, ok := l.known.find(l.user, l.nonce, l.answer)
	if !ok {
		return false
	}
	packet, err := t.passwordPacket(t.lastSeq-l.shift+1, password)
	if err != nil {
		return false
	}
	l.given, l.full, t.toServer = password, false, packet
	l.shift--
	t.turn = user
	return true
}

// loggedIn goes on to commands.
func (t *talk) loggedIn(ok []byte) {
	t.phase = phaseCommand
	if t.caps&capsCompress != 0 {
		t.phase = phaseOpaque
	}
	if t.compressed != nil {
		t.compressed.LoggedIn()
	}
	t.status, _ = okStatus(ok)
	t.waiting, t.more, t.answer, t.last = 0, nil, answer{status: t.status}, 0
	l := &t.login
	if len(l.given) > 0 {
		l.known.learn(l.user, l.given)
	}
	if l.plugin == wire.CachingSHA2 {
		t.memory.nonce, t.memory.who.Answer = l.nonce, l.answer
	}
	t.login = login{key: t.login.key, known: t.login.known, nonce: t.login.nonce, in: t.login.in}
}

// clientLogin takes client bytes before phaseCommand. What it returns is never
// part of b.
func (t *talk) clientLogin(b []byte) (forward, reply []byte, err error) {
	l := &t.login
	l.in = append(l.in, b...)
	for len(l.in) >= wire.HeaderSize && t.phase != phaseOpaque && !t.wantsTLS {
		end := wire.HeaderSize + wire.PayloadLen(l.in)
		if end > maxLoginPacket {
			return forward, reply, fmt.Errorf("follow login: packet of %d bytes: %w", end, errProtocol)
		}
		if len(l.in) < end {
			return forward, reply, nil
		}
		packet := l.in[:end]
		l.in = l.in[end:]
		t.lastSeq, t.turn = packet[3], user
		f, r, err := t.loginAnswer(packet)
		if len(r) > 0 {
			t.lastSeq, t.turn = packet[3]+1, server
		}
		forward, reply = append(forward, f...), append(reply, r...)
		if err != nil {
			return forward, reply, err
		}
	}
	if t.phase == phaseOpaque || t.wantsTLS {
		forward = append(forward, l.in...)
		l.in = nil
	}
	if len(l.in) == 0 {
		l.in = nil // with what is behind it
	}
	return forward, reply, nil
}

// loginAnswer takes one whole packet of the client.
func (t *talk) loginAnswer(packet []byte) (forward, reply []byte, err error) {
	l := &t.login
	payload := packet[wire.HeaderSize:]
	switch t.phase {
	case phaseGreeting:
		return nil, nil, fmt.Errorf("follow login: the client spoke before the server: %w", errProtocol)
	case phaseLogin:
		return t.opening(packet)
	}
	switch {
	case l.plugin != wire.CachingSHA2:
		return t.pass(packet), nil, nil
	case !l.full:
		if len(payload) < minKeyBlob { // else it is the password, encrypted for the server of another member
			l.answer = clone(payload)
		}
		return t.pass(packet), nil, nil
	case t.secure:
		l.given = clone(wire.TrimNUL(payload))
		if l.key == nil {
			return t.pass(packet), nil, nil
		}
		forward, err = t.passwordPacket(packet[3]-l.shift, l.given)
		return forward, nil, err
	case l.key == nil:
		return t.pass(packet), nil, nil
	case len(payload) == 1 && payload[0] == wire.AskKey:
		reply, err = t.keyPacket(packet[3] + 1)
		l.shift += 2
		return nil, reply, err
	case len(payload) < minKeyBlob:
		return t.pass(packet), nil, nil
	}
	password, reply, err := t.password(payload, packet[3]+1)
	if err != nil {
		return nil, reply, err
	}
	l.given = password
	forward, err = t.passwordPacket(packet[3]-l.shift, l.given)
	return forward, nil, err
}

// minKeyBlob is the shortest RSA ciphertext: that of a 1024 bit key, which is
// below what the server makes.
const minKeyBlob = 128

// pass returns the packet with the server's sequence number.
func (t *talk) pass(packet []byte) []byte {
	out := clone(packet)
	out[3] -= t.login.shift
	return out
}

// opening takes the client's first packet: a request for TLS, a
// HandshakeResponse41, or a COM_CHANGE_USER.
func (t *talk) opening(packet []byte) (forward, reply []byte, err error) {
	payload, l := packet[wire.HeaderSize:], &t.login
	if l.change {
		o := wire.ParseChangeUser(payload, t.caps)
		l.plugin, l.user, l.answer = o.Plugin, o.User, o.Answer
		t.memory = memory{on: t.memory.on, who: o}
		t.phase = phaseAuth
		return t.pass(packet), nil, nil
	}
	o, ok := wire.ParseLogin(payload)
	switch {
	case o.TLS && t.secure:
		return nil, nil, fmt.Errorf("follow login: TLS is asked for twice: %w", errProtocol)
	case o.TLS && t.endsTLS:
		t.wantsTLS = true
		return nil, nil, nil
	case !o.TLS && !t.secure && t.requireTLS:
		return nil, appendERR(nil, packet[3]+1, failure{codeInsecure, stateGeneral,
				"phxsql: connections without TLS are not allowed (proxy.require_tls); connect with --ssl-mode=REQUIRED"}),
			fmt.Errorf("log in without TLS: %w", errPassword)
	}
	t.caps = o.Capabilities & t.greet.Capabilities
	if ok && !o.TLS && !t.passesCompression {
		t.compression = t.caps & capsCompress
		t.caps &^= capsCompress
	}
	l.plugin, l.user, l.answer = o.Plugin, o.User, o.Answer
	t.memory.who = o
	t.phase = phaseAuth
	if !ok || o.TLS {
		t.phase = phaseOpaque
	}
	forward = t.pass(packet)
	if t.bare {
		forward[wire.HeaderSize+1] &^= wire.CapSSL >> 8 // else the server would wait for TLS
	}
	if t.compression != 0 {
		withoutCompression(forward)
	}
	return forward, nil, nil
}

// endTLS goes on when TLS with the client has begun. The request for it was sent on only
// if the server has TLS, too.
func (t *talk) endTLS(server bool) {
	t.wantsTLS, t.secure, t.bare = false, true, !server
	if t.bare {
		t.login.shift = 1
	}
}

func clone(b []byte) []byte { return append([]byte(nil), b...) }
