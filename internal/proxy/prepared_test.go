package proxy

import (
	"encoding/binary"
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// logIn connects a minimal protocol-level client.
func (n *nodes) logIn(t *testing.T, addr string, caps uint32) *testClient {
	t.Helper()
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	c := &testClient{tb: t, conn: conn, caps: caps}
	c.logIn("sha2", "sha2")
	return c
}

// prepare prepares a statement and returns its ID. The statement must have fewer than 255
// parameters and at most one result column.
func (c *testClient) prepare(text string) uint32 {
	c.tb.Helper()
	write(c.tb, c.conn, command(wire.ComStmtPrepare, text))
	_, p := readPacket(c.tb, c.conn)
	if p[0] != wire.MarkOK {
		c.tb.Fatalf("prepare %q: %q", text, p)
	}
	for _, at := range []int{5, 7} {
		if p[at] > 0 {
			for range p[at] + 1 {
				readPacket(c.tb, c.conn)
			}
		}
	}
	return binary.LittleEndian.Uint32(p[1:])
}

func statementCommand(cmd byte, id uint32, rest string) []byte {
	return command(cmd, string(binary.LittleEndian.AppendUint32(nil, id))+rest)
}

// execution returns a COM_STMT_EXECUTE packet with one string parameter.
func (c *testClient) execution(id uint32, typed bool, text string) []byte {
	flags := "\x00"
	count := ""
	types := "\x00"
	if c.caps&wire.CapQueryAttributes != 0 {
		flags, count = "\x08", "\x01"
	}
	if typed {
		types = "\x01\xfd\x00"
		if c.caps&wire.CapQueryAttributes != 0 {
			types += "\x04name"
		}
	}
	return statementCommand(wire.ComStmtExecute, id, flags+"\x01\x00\x00\x00"+count+"\x00"+types+string(wire.AppendString(nil, text)))
}

// row returns the only field of a result, or the error if there is one.
func (c *testClient) row() string {
	c.tb.Helper()
	var row string
	for i := range 5 { // the packets are: column count, column definition, EOF, row, EOF
		_, p := readPacket(c.tb, c.conn)
		if p[0] == wire.MarkERR {
			return string(p[1:])
		}
		if i == 3 {
			row = string(p[3:])
		}
	}
	return row
}

func (c *testClient) execute(id uint32, typed bool, text string) string {
	c.tb.Helper()
	write(c.tb, c.conn, c.execution(id, typed, text))
	return c.row()
}

// After each migration, the client's prepared statement IDs still refer to the same statements, and
// parameter types are preserved. A newly prepared statement gets an ID that the client has never
// seen.
func TestPreparedStatementIDsSurviveMigration(t *testing.T) {
	n := startNodes(t)
	for _, caps := range []uint32{0, wire.CapQueryAttributes} {
		for _, at := range []int{0, 1, 2} {
			c := n.logIn(t, n.all[at].rw, caps)
			seen := map[uint32]bool{}
			prepare := func(text string) uint32 {
				id := c.prepare(text)
				if seen[id] {
					t.Errorf("statement ID %d was assigned twice", id)
				}
				seen[id] = true
				return id
			}
			for range 300 {
				write(t, c.conn, statementCommand(wire.ComStmtClose, prepare("DO 1"), ""))
			}
			type statement struct {
				id   uint32
				name string
			}
			var open []statement
			add := func(name string) {
				s := statement{prepare("SELECT CONCAT(?, '" + name + "')"), name}
				if got := c.execute(s.id, true, "x"); got != "x"+name {
					t.Errorf("first execution: %q", got)
				}
				open = append(open, s)
			}
			add(" first")
			add(" second")
			closed := prepare("SELECT ?")
			write(t, c.conn, statementCommand(wire.ComStmtClose, closed, ""))
			for _, name := range []string{" third", " fourth"} {
				n.switchOver(t)
				for _, s := range open {
					for _, text := range []string{"a", "b"} {
						if got := c.execute(s.id, false, text); got != text+s.name {
							t.Errorf("after a migration: %q, want %q", got, text+s.name)
						}
					}
				}
				if got := c.execute(closed, true, "x"); !strings.Contains(got, "Unknown prepared statement") {
					t.Errorf("a closed statement: %q", got)
				}
				add(name)
			}
		}
	}
}

// A client pipelines many executions of prepared statements during a switchover. The executions
// that the old master has not run must use the same statements on the new master.
func TestPipelinedExecutionsSurviveMigration(t *testing.T) {
	n := startNodes(t)
	for range 2 { // once on the session's first server, and once after a migration
		c := n.logIn(t, n.all[(n.master+1)%3].rw, 0)
		var ids [3]uint32
		for round := range 3 {
			write(t, c.conn, statementCommand(wire.ComStmtClose, c.prepare("DO 1"), ""))
			ids[round] = c.prepare("SELECT CONCAT(?, '" + string(rune('a'+round)) + "')")
			if got := c.execute(ids[round], true, "x"); !strings.HasPrefix(got, "x") {
				t.Fatal(got)
			}
			var all []byte
			for range 32 {
				for _, id := range ids[:round+1] {
					all = append(all, c.execution(id, false, "y")...)
				}
			}
			var sent sync.WaitGroup
			sent.Go(func() {
				for rest := all; len(rest) > 0; rest = rest[min(1000, len(rest)):] {
					write(t, c.conn, rest[:min(1000, len(rest))])
				}
			})
			n.switchOver(t)
			sent.Wait()
			for range 32 {
				for i := range ids[:round+1] {
					if got := c.row(); got != "y"+string(rune('a'+i)) {
						t.Fatalf("round %d: statement %d: %q", round, i, got)
					}
				}
			}
		}
	}
}
