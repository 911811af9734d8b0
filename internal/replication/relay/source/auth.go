package source

import (
	"crypto/subtle"
	"fmt"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/display"
	"github.com/phxsql/phxsql/internal/replication/relay"
)

// Source authenticates replicas with caching_sha2_password. It knows the password, so fast
// authentication always applies, and neither TLS nor an RSA key is needed.

const loginCaps = wire.CapLongPassword | wire.CapLongFlag | wire.CapProtocol41 | wire.CapTransactions |
	wire.CapSecureConnection | wire.CapPluginAuth

// accept performs the server side of the handshake. It authenticates the single replication account
// with any of its passwords.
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
		return fmt.Errorf("read login: %w", relay.ErrProtocol)
	}
	if got.Plugin != wire.CachingSHA2 {
		b := append([]byte{wire.MarkEOF}, wire.CachingSHA2...)
		if err := w.write(append(append(append(b, 0), nonce...), 0)); err != nil {
			return err
		}
		if got.AuthResponse, err = w.read(); err != nil {
			return err
		}
	}
	known := 0
	for _, p := range passwords {
		if p != "" {
			known |= subtle.ConstantTimeCompare(got.AuthResponse, wire.Scramble(p, nonce))
		}
	}
	if known&subtle.ConstantTimeCompare([]byte(got.User), []byte(user)) != 1 {
		_ = w.fail(1045, "28000", "Access denied for user '"+display.Clip(got.User, maxQuoted)+"'")
		return fmt.Errorf("authenticate %q: wrong user name or password", display.Clip(got.User, maxQuoted))
	}
	if err := w.write([]byte{wire.MarkMore, wire.FastAuthSuccess}); err != nil {
		return err
	}
	return w.ok()
}

func greeting(version string, nonce []byte, id uint32) *wire.Greeting {
	return &wire.Greeting{Version: version, Connection: id, Nonce: nonce, Plugin: wire.CachingSHA2,
		Capabilities: loginCaps | wire.CapConnectAttrs | wire.CapLenencAuth}
}

// maxQuoted limits how many bytes of a replica's text are quoted in a message.
const maxQuoted = 120
