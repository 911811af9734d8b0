package proxy

import (
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Without session trackers, only the login tells in which character set a backslash can be half of a character.
func TestRecognizerUsesCharacterSetOfLogin(t *testing.T) {
	for collation, want := range map[byte]sqltext.Encoding{28: sqltext.GBK, 13: sqltext.ShiftJIS, 1: sqltext.Big5, 45: sqltext.UTF8} {
		sent := wire.Login{Capabilities: wire.CapProtocol41, Charset: collation, User: "app"}
		login, ok := wire.ParseLogin(sent.Append(nil))
		var r recognizer
		r.reset(&protocol.Handshake{Login: login})
		if got := r.assumed.Mode.Encoding; !ok || got != want {
			t.Errorf("collation %d has the encoding %d, want %d (parsed: %v)", collation, got, want, ok)
		}
	}
}
