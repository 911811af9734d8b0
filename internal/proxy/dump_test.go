package proxy

import (
	"bytes"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// A statement of a dump reaches the server as another one, whatever pieces it comes in,
// and what stands around it arrives as it was sent.
func TestStatementsOfDumps(t *testing.T) {
	query := func(text string) []byte {
		return wire.AppendPacket(nil, 0, append([]byte{wire.ComQuery}, text...))
	}
	long := "INSERT INTO `user` VALUES ('" + strings.Repeat("x", 100_000) + "')"
	sent := bytes.Join([][]byte{
		query("SET sql_log_bin = 0"),
		query("SELECT 1"),
		query("SET @MYSQLDUMP_TEMP_LOG_BIN = @@SESSION.SQL_LOG_BIN"),
		query("SET @@SESSION.SQL_LOG_BIN= 0"),
		query(long),
		wire.AppendPacket(nil, 0, append([]byte{wire.ComInitDB}, "mysql"...)),
		query(long),
		wire.AppendPacket(nil, 0, []byte{wire.ComReset}),
		query(long),
	}, nil)
	for _, piece := range []int{1 << 30, 1, 7, 5000} {
		tk := talk{phase: phaseCommand, caps: capsNew}
		var got []byte
		for b := sent; len(b) > 0; {
			n := min(piece, len(b))
			forward, reply, err := tk.followClient(clone(b[:n]))
			if err != nil || len(reply) > 0 {
				t.Fatal(reply, err)
			}
			got, b = append(got, forward...), b[n:]
		}
		var texts []string
		for len(got) > 0 {
			end := wire.HeaderSize + wire.PayloadLen(got)
			texts, got = append(texts, string(got[wire.HeaderSize+1:end])), got[end:]
		}
		want := []string{"SET sql_log_bin = 0", "SELECT 1", "SET @MYSQLDUMP_TEMP_LOG_BIN", "SIGNAL SQLSTATE '01000'", long, "mysql", "SIGNAL SQLSTATE '01000'", "", long}
		if len(texts) != len(want) {
			t.Fatalf("in pieces of %d: %d packets", piece, len(texts))
		}
		for i, w := range want {
			if !strings.HasPrefix(texts[i], w) {
				t.Errorf("in pieces of %d: %.60q, want %.60q", piece, texts[i], w)
			}
		}
		if !tk.fromUser.middle() && len(tk.rewriter.held) > 0 || tk.waiting != 9 {
			t.Errorf("in pieces of %d: %d commands wait for their answers", piece, tk.waiting)
		}
	}
}
