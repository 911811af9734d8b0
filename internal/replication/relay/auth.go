package relay

import (
	"bytes"
	"crypto/subtle"
	"fmt"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// This package logs in, and lets in, with caching_sha2_password alone. On a Unix socket and with
// a known password it needs neither TLS nor an RSA key:
//
//   - A server that has not cached the account's hash asks for the password
//     itself; a Unix socket is a secure way for it.
//   - This package's own server knows the password, so it can always check the
//     answer to its nonce, which is the method's fast path.

const loginCaps = wire.CapLongPassword | wire.CapLongFlag | wire.CapProtocol41 | wire.CapTransactions |
	wire.CapSecureConnection | wire.CapPluginAuth

// login is the client's side of the handshake, on a Unix socket.
func (w *framer) login(user, password string) error {
	greeting, err := w.read()
	if err != nil {
		return fmt.Errorf("log in as %s: %w", user, err)
	}
	if len(greeting) > 0 && greeting[0] == wire.MarkERR {
		return fmt.Errorf("log in as %s: %w", user, parseServerError(greeting))
	}
	g, ok := wire.ParseGreeting(greeting)
	if !ok {
		return fmt.Errorf("log in as %s: read greeting: %w", user, errProtocol)
	}
	l := wire.Login{Capabilities: loginCaps, PacketLimit: 1 << 24, Charset: wire.CharsetUTF8MB4,
		User: user, Answer: wire.Scramble(password, g.Nonce), Plugin: wire.CachingSHA2}
	if err := w.write(l.Append(nil)); err != nil {
		return fmt.Errorf("log in as %s: %w", user, err)
	}
	if err := w.finishLogin(password); err != nil {
		return fmt.Errorf("log in as %s: %w", user, err)
	}
	return nil
}

// finishLogin answers the server until it says yes or no.
func (w *framer) finishLogin(password string) error {
	for range 4 { // switch, more data, OK
		b, err := w.read()
		if err != nil {
			return err
		}
		switch {
		case len(b) == 0:
			return fmt.Errorf("empty packet: %w", errProtocol)
		case b[0] == wire.MarkOK:
			return nil
		case b[0] == wire.MarkERR:
			return parseServerError(b)
		case b[0] == wire.MarkEOF:
			plugin, nonce, _ := bytes.Cut(b[1:], []byte{0})
			if string(plugin) != wire.CachingSHA2 {
				return fmt.Errorf("the account uses %q, want %s: %w", plugin, wire.CachingSHA2, errProtocol)
			}
			if err := w.write(wire.Scramble(password, bytes.TrimRight(nonce, "\x00"))); err != nil {
				return err
			}
		case b[0] == wire.MarkMore && len(b) == 2 && b[1] == wire.AskFull:
			if err := w.write(append([]byte(password), 0)); err != nil {
				return err
			}
		case b[0] == wire.MarkMore && len(b) == 2 && b[1] == wire.FastOK:
		default:
			return fmt.Errorf("packet %#x in the handshake: %w", b[0], errProtocol)
		}
	}
	return fmt.Errorf("the handshake does not end: %w", errProtocol)
}

// accept is the server's side of the handshake. It lets in the one account, with any of
// its passwords.
func (w *framer) accept(version, user string, passwords []string, id uint32) error {
	nonce := wire.NewNonce()
	if err := w.write(greeting(version, nonce, id).Append(nil)); err != nil {
		return err
	}
	b, err := w.read()
	if err != nil {
		return err
	}
	got, ok := wire.ParseLogin(b)
	if !ok || got.TLS {
		return fmt.Errorf("read login: %w", errProtocol)
	}
	if got.Plugin != wire.CachingSHA2 {
		b := append([]byte{wire.MarkEOF}, wire.CachingSHA2...)
		if err := w.write(append(append(append(b, 0), nonce...), 0)); err != nil {
			return err
		}
		if got.Answer, err = w.read(); err != nil {
			return err
		}
	}
	known := 0
	for _, p := range passwords {
		if p != "" {
			known |= subtle.ConstantTimeCompare(got.Answer, wire.Scramble(p, nonce))
		}
	}
	if known&subtle.ConstantTimeCompare([]byte(got.User), []byte(user)) != 1 {
		_ = w.fail(1045, "28000", "Access denied for user '"+clipText(got.User)+"'")
		return fmt.Errorf("let in %q: wrong name or password", clipText(got.User))
	}
	if err := w.write([]byte{wire.MarkMore, wire.FastOK}); err != nil {
		return err
	}
	return w.ok()
}

func greeting(version string, nonce []byte, id uint32) *wire.Greeting {
	return &wire.Greeting{Version: version, Connection: id, Nonce: nonce, Plugin: wire.CachingSHA2,
		Capabilities: loginCaps | wire.CapConnectAttrs | wire.CapLenencAuth}
}

func (w *framer) ok() error {
	return w.write([]byte{wire.MarkOK, 0, 0, wire.StatusAutocommit, 0, 0, 0})
}

// fail answers with an error packet.
func (w *framer) fail(code uint16, state, message string) error {
	b := []byte{wire.MarkERR, byte(code), byte(code >> 8), '#'}
	return w.write(append(append(b, state...), message...))
}

func clipText(s string) string {
	if len(s) > 120 {
		return s[:120] + "..."
	}
	return s
}
