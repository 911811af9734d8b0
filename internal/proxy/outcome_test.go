package proxy

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// TestWhatAClientIsToldWhoseAnswerIsLost: one line for each case, what was sent, what the log has, and
// what the client gets.
func TestWhatAClientIsToldWhoseAnswerIsLost(t *testing.T) {
	row := Done{Transactions: 1, Rows: true, Table: "k", Inserted: 1, Column: "id", First: 9}
	plain := Done{Transactions: 1, Rows: true, Table: "k", Inserted: 3}
	updated := Done{Transactions: 1, Rows: true, Table: "k", Updated: 2}
	numbered := Done{Transactions: 1, Rows: true, Table: "k", Updated: 1, Column: "ID", Numbered: true}
	deleted := Done{Transactions: 1, Rows: true, Table: "k", Deleted: 4}
	one, two := Done{Transactions: 1}, Done{Transactions: 2}
	for _, c := range []struct {
		text string
		with statement
		done Done
		want string
	}{
		{"COMMIT", statement{inTransaction: true}, Done{}, "nothing"},
		{"COMMIT", statement{inTransaction: true}, one, "ok 0 0"},
		{"/* pool */ commit work ;", statement{inTransaction: true}, one, "ok 0 0"},
		{"COMMIT", statement{inTransaction: true}, two, "unknown"},
		{"COMMIT AND CHAIN", statement{inTransaction: true}, one, "unknown"}, // its new transaction is gone
		{"COMMIT; INSERT INTO k VALUES (1)", statement{inTransaction: true, several: true}, one, "unknown"},
		{"CREATE TABLE x (a INT)", statement{inTransaction: true}, one, "unknown"}, // it may have got as far as the implicit COMMIT
		{"CREATE TABLE x (a INT)", statement{}, one, "ok 0 0"},
		{"CREATE TABLE x SELECT * FROM k", statement{}, one, "done"},
		{"ALTER TABLE k ADD x INT", statement{}, one, "done"},
		{"DROP TABLE k", statement{}, one, "ok 0 0"},
		{"CALL p()", statement{}, one, "unknown"},
		{"CALL p()", statement{}, Done{}, "nothing"},
		{"", statement{}, one, "unknown"},
		{"INSERT INTO k VALUES (NULL, 1)", statement{}, row, "ok 1 9"},
		{"INSERT INTO k VALUES (1), (2), (3)", statement{}, plain, "ok 3 0"},
		{"INSERT INTO k VALUES (NULL), (2)", statement{}, Done{Transactions: 1, Rows: true, Table: "k", Inserted: 2, Column: "id", First: 9}, "done"},
		{"INSERT INTO k VALUES (1) ON DUPLICATE KEY UPDATE a = 2", statement{}, row, "done"},
		{"INSERT INTO v VALUES (1)", statement{}, row, "done"}, // a view, or a trigger's table
		{"INSERT INTO k VALUES (LAST_INSERT_ID(5))", statement{}, row, "done"},
		{"INSERT INTO k VALUES (1)", statement{begun: true}, row, "unknown"},
		{"REPLACE INTO k VALUES (1)", statement{}, row, "done"},
		{"UPDATE k SET a = 1", statement{}, updated, "ok 2 0"},
		{"UPDATE k SET a = 1", statement{foundRows: true}, updated, "done"},
		{"UPDATE k SET a = a + 1 WHERE id = ?", statement{foundRows: true}, numbered, "ok 1 0"},
		{"UPDATE k SET a = a + 1 WHERE id = ?", statement{foundRows: true}, Done{Transactions: 1, Rows: true, Table: "k", Updated: 1, Column: "id"}, "done"},
		{"UPDATE k SET a = 1 WHERE b = ?", statement{foundRows: true}, numbered, "done"}, // it may have found more
		{"UPDATE kk SET a = 1 WHERE id = ?", statement{foundRows: true}, numbered, "done"},
		{"DELETE FROM k", statement{}, deleted, "ok 4 0"},
		{"DELETE FROM k", statement{}, one, "done"},
		{"SELECT f()", statement{}, one, "done"},
		{"XA PREPARE 'x'", statement{inTransaction: true}, one, "ok 0 0"},
	} {
		s := c.with
		s.text, s.whole = c.text, true
		f, rows, id := s.judge(c.done)
		got := map[fate]string{fateUnknown: "unknown", fateNothing: "nothing", fateDone: "done", fateOK: fmt.Sprintf("ok %d %d", rows, id)}[f]
		if got != c.want {
			t.Errorf("%q with %+v: %s, want %s", c.text, c.done, got, c.want)
		}
	}
}

func TestWhatATransactionThatIsGoneMeans(t *testing.T) {
	for _, c := range []struct {
		cmd  byte
		rest string
		want effect
	}{
		{wire.ComQuery, "SELECT 1", expects}, {wire.ComQuery, "COMMIT", expects},
		{wire.ComQuery, "rollback", gives}, {wire.ComQuery, "ROLLBACK;", gives}, {wire.ComQuery, "ROLLBACK TO a", expects},
		{wire.ComStmtExecute, "\x01\x00\x00\x00", expects}, {wire.ComPing, "", passes}, {wire.ComStmtPrepare, "SELECT 1", passes},
		{wire.ComReset, "", gives},
	} {
		if got := effectOf(append([]byte{c.cmd}, c.rest...), capsNew); got != c.want {
			t.Errorf("%#x %q: %d, want %d", c.cmd, c.rest, got, c.want)
		}
	}
}

// TestMarksBehindAnswers: the member gets the client's bytes as the server has sent them, and learns
// how far the log was, wherever the network cuts what is on the way.
func TestMarksBehindAnswers(t *testing.T) {
	answers := concat(okPacket(1, 2), okPacket(1, 2), wire.AppendPacket(nil, 1, []byte{1}), columnPacket(2), rowPacket(3, "one"), endPacket(4, 2))
	ask := concat(command(wire.ComQuery, "A"), command(wire.ComQuery, "B"), command(wire.ComQuery, "C"))
	started := func() *talk {
		c := loggedInTalk(t, capsNew)
		if _, _, err := c.followClient(bytes.Clone(ask)); err != nil {
			t.Fatal(err)
		}
		return c
	}
	chosen := uint64(0)
	for piece := 1; piece <= len(answers); piece++ {
		master := started()
		master.marks = marks{local: true, tells: true, chosen: func() uint64 { return chosen }}
		var sent []byte
		for at := 0; at < len(answers); at += piece {
			b := bytes.Clone(answers[at:min(at+piece, len(answers))])
			chosen++
			master.marks.now = chosen
			master.followServer(b)
			sent = append(sent, master.marks.with(master.forClient(b))...)
		}
		if n := bytes.Count(sent, []byte{0, 0, 0, markPlace, 0, 0}); n != 3 || len(sent) != len(answers)+3*markPlaceSize {
			t.Fatalf("pieces of %d bytes: %d marks in %d bytes", piece, n, len(sent))
		}
		member := started()
		member.farewell.possible = true
		var got []byte
		for at := 0; at < len(sent); at += piece {
			b := bytes.Clone(sent[at:min(at+piece, len(sent))])
			member.followServer(b)
			got = append(got, member.forClient(b)...)
		}
		if last := binary.BigEndian.Uint64(sent[len(sent)-8:]); !bytes.Equal(got, answers) || !member.marks.known || member.marks.at != last || !member.idle() {
			t.Fatalf("pieces of %d bytes: the client gets %x, the member knows %d, want %d", piece, got, member.marks.at, last)
		}
	}
}
