package proxy

import (
	"bytes"
	"encoding/binary"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
)

// FuzzTap checks that a tap neither panics nor changes the bytes, whatever a client and a source server exchange.
func FuzzTap(f *testing.F) {
	ok := wire.AppendPacket(nil, 1, []byte{0, 0, 0, 2, 0, 0, 0})
	prepared := wire.AppendPacket(nil, 1, []byte{0, 1, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0})
	prepared = wire.AppendPacket(prepared, 2, []byte("\x03def"))
	execute := binary.LittleEndian.AppendUint32([]byte{wire.ComStmtExecute}, 1)
	execute = append(execute, 0, 1, 0, 0, 0, 0, 1, 254, 0, 1, 'a')
	f.Add([]byte("\x16SELECT ?"), prepared, execute, ok)
	f.Add([]byte("\x03SET NAMES gbk, sql_mode = @@sql_mode; CREATE TEMPORARY TABLE t (a INT)"), ok, []byte("\x03SELECT /*! f(a) */ FROM t"), ok)
	f.Add([]byte("\x03PREPARE s FROM 'SELECT 1'"), ok, []byte("\x03EXECUTE s"), ok)
	f.Fuzz(func(t *testing.T, first, firstResponse, second, secondResponse []byte) {
		p := &Proxy{opt: Options{Programs: noPrograms{}}}
		p.TakeSamples(time.Hour)
		defer p.TakeSamples(0)
		tap := &tap{proxy: p}
		tap.loggedIn(&protocol.Handshake{Phase: protocol.PhaseCommand, Caps: testCaps | wire.CapDeprecateEOF | wire.CapMultiStatements})
		for i, b := range [][]byte{wire.AppendPacket(nil, 0, first), firstResponse, wire.AppendPacket(nil, 0, second), secondResponse} {
			relayed := bytes.Clone(b)
			if i%2 == 0 {
				tap.fromClient(relayed)
			} else {
				tap.fromServer(relayed)
			}
			if !bytes.Equal(relayed, b) {
				t.Fatalf("the tap has changed %q into %q", b, relayed)
			}
		}
	})
}
