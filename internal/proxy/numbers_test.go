package proxy

import (
	"bytes"
	"encoding/binary"
	"errors"
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// logIn connects a client that counts on nothing but the protocol.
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

// prepare returns the number of a statement with one column, if it has parameters, and less than 255
// of those.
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

func about(cmd byte, id uint32, rest string) []byte {
	return command(cmd, string(binary.LittleEndian.AppendUint32(nil, id))+rest)
}

// execution has one parameter, a text.
func (c *testClient) execution(id uint32, typed bool, text string) []byte {
	flags, count, types := "\x00", "", "\x00"
	if c.caps&wire.CapQueryAttributes != 0 {
		flags, count = "\x08", "\x01"
	}
	if typed {
		types = "\x01\xfd\x00"
		if c.caps&wire.CapQueryAttributes != 0 {
			types += "\x04name"
		}
	}
	return about(wire.ComStmtExecute, id, flags+"\x01\x00\x00\x00"+count+"\x00"+types+string(wire.AppendString(nil, text)))
}

// row returns the only field of a result, or the error in its place.
func (c *testClient) row() string {
	c.tb.Helper()
	var row string
	for i := range 5 { // count, column, EOF, row, EOF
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

// TestStatementsKeepTheirNumbers: at each new master the client's statements are those that it has
// prepared, new ones have numbers that it has never seen, and the types of parameters are known.
func TestStatementsKeepTheirNumbers(t *testing.T) {
	n := startNodes(t)
	for _, caps := range []uint32{0, wire.CapQueryAttributes} {
		for _, at := range []int{0, 1, 2} {
			c := n.logIn(t, n.all[at].rw, caps)
			seen := map[uint32]bool{}
			prepare := func(text string) uint32 {
				id := c.prepare(text)
				if seen[id] {
					t.Errorf("the number %d has come twice", id)
				}
				seen[id] = true
				return id
			}
			for range 300 {
				write(t, c.conn, about(wire.ComStmtClose, prepare("DO 1"), ""))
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
			write(t, c.conn, about(wire.ComStmtClose, closed, ""))
			for _, name := range []string{" third", " fourth"} {
				n.switchOver(t)
				for _, s := range open {
					for _, text := range []string{"a", "b"} {
						if got := c.execute(s.id, false, text); got != text+s.name {
							t.Errorf("after a move: %q, want %q", got, text+s.name)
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

// TestStatementsSentAhead: what the old master has not done goes to the same statements at the new one,
// also behind many commands.
func TestStatementsSentAhead(t *testing.T) {
	n := startNodes(t)
	for range 2 { // its first server, and another one
		c := n.logIn(t, n.all[(n.master+1)%3].rw, 0)
		var ids [3]uint32
		for round := range 3 {
			write(t, c.conn, about(wire.ComStmtClose, c.prepare("DO 1"), ""))
			ids[round] = c.prepare("SELECT CONCAT(?, '" + string(rune('a'+round)) + "')")
			if got := c.execute(ids[round], true, "x"); !strings.HasPrefix(got, "x") {
				t.Fatal(got)
			}
			var all []byte
			for range maxQueue {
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
			for range maxQueue {
				for i := range ids[:round+1] {
					if got := c.row(); got != "y"+string(rune('a'+i)) {
						t.Fatalf("round %d: statement %d: %q", round, i, got)
					}
				}
			}
		}
	}
}

// TestPartsOfParametersStay: a session does not move between them and their execution.
func TestPartsOfParametersStay(t *testing.T) {
	k := loggedInTalk(t, capsNew)
	k.memory.on, k.memory.nonce = true, []byte("x")
	say := func(b []byte, answer []byte, moves bool) {
		t.Helper()
		follow(t, k, user, b, 1<<30)
		follow(t, k, server, answer, 1<<30)
		if k.memory.moves() != moves {
			t.Errorf("%q: it moves: %v", b, !moves)
		}
	}
	say(command(wire.ComStmtPrepare, "DO ?"), wire.AppendPacket(nil, 1, []byte{0, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0}), true)
	say(about(wire.ComStmtLongData, 1, "\x00\x00part"), nil, false)
	say(command(wire.ComQuery, "DO 1"), okPacket(1, 2), false)
	say(about(wire.ComStmtExecute, 1, "\x00\x01\x00\x00\x00"), nil, false)
	say(nil, okPacket(1, 2), true)
	say(about(wire.ComStmtLongData, 1, "\x00\x00part"), nil, false)
	say(about(wire.ComStmtClose, 1, ""), nil, true)
	if len(k.memory.prepared) > 0 || k.memory.size != 0 {
		t.Errorf("%d statements of %d bytes are left", len(k.memory.prepared), k.memory.size)
	}
}

// TestNumbersInPieces: however the answer and the commands are cut, each side gets its own numbers.
func TestNumbersInPieces(t *testing.T) {
	for _, piece := range []int{1, 2, 5, 6, 7, 100} {
		k := loggedInTalk(t, capsNew)
		k.numbers = &numbers{above: 0x01fffe, kept: map[uint32]*kept{7: {prepared: &prepared{}, number: 1}}}
		follow(t, k, user, command(wire.ComStmtPrepare, "DO 1"), piece)
		answer := wire.AppendPacket(nil, 1, []byte{0, 3, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0})
		for rest := answer; len(rest) > 0; rest = rest[min(piece, len(rest)):] {
			k.followServer(rest[:min(piece, len(rest))])
		}
		if got := binary.LittleEndian.Uint32(answer[5:]); got != 0x020001 || !k.idle() {
			t.Errorf("pieces of %d: the client gets number %#x", piece, got)
		}
		var got []byte
		for _, b := range concat(about(wire.ComStmtReset, 7, ""), about(wire.ComStmtReset, 0x020001, "")) {
			forward, _, err := k.followClient([]byte{b})
			if err != nil {
				t.Fatal(err)
			}
			got = append(got, forward...)
		}
		if want := concat(about(wire.ComStmtReset, 1, ""), about(wire.ComStmtReset, 3, "")); !bytes.Equal(got, want) {
			t.Errorf("the server gets %q, want %q", got, want)
		}
	}
}

// TestRenumbered: commands that one server gave back mean the same statements at the next one.
func TestRenumbered(t *testing.T) {
	same := &prepared{parameters: 1, types: []byte("\xfd\x00")}
	from := &numbers{above: 10, kept: map[uint32]*kept{5: {prepared: same, number: 1, told: true}}}
	said := concat(about(wire.ComStmtExecute, 1, "\x00\x01\x00\x00\x00\x00\x00\x01x"), command(wire.ComQuery, "\x17\x01\x00\x00\x00"), about(wire.ComStmtReset, 4, ""))
	want := concat(about(wire.ComStmtExecute, 8, "\x00\x01\x00\x00\x00\x00\x01\xfd\x00\x01x"), command(wire.ComQuery, "\x17\x01\x00\x00\x00"), about(wire.ComStmtReset, 9, ""))
	for cut := range said {
		r := &renumbered{from: from, to: &numbers{above: 20, kept: map[uint32]*kept{5: {prepared: same, number: 8}, 14: {prepared: &prepared{}, number: 9}}}}
		var got []byte
		for _, b := range [][]byte{said[:cut], said[cut:]} {
			out, err := r.take(b)
			if err != nil {
				t.Fatal(err)
			}
			got = append(got, out...)
		}
		if !bytes.Equal(got, want) {
			t.Errorf("cut at %d: %q, want %q", cut, got, want)
		}
	}
}

// TestLostBehindOtherCommands: an error would be taken for the answer to a command that may be done.
func TestLostBehindOtherCommands(t *testing.T) {
	k := loggedInTalk(t, capsNew)
	k.memory.on, k.memory.moved, k.memory.lastID = true, true, true
	follow(t, k, user, command(wire.ComQuery, "INSERT"), 1<<30)
	forward, reply, err := k.followClient(command(wire.ComQuery, "SELECT LAST_INSERT_ID()"))
	if len(forward)+len(reply) > 0 || !errors.Is(err, errLost) {
		t.Errorf("the server gets %q, the client %q, %v", forward, reply, err)
	}
}
