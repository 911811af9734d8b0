package proxy

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// expectOK sends a command and reads the given number of OK packets.
func (c *testClient) expectOK(count int, code byte, argument string) {
	c.tb.Helper()
	write(c.tb, c.conn, command(code, argument))
	for range count {
		if _, p := readPacket(c.tb, c.conn); p[0] != wire.MarkOK {
			c.tb.Fatalf("command %d %q: %q", code, argument, p)
		}
	}
}

func TestFailoverNeverRestoresWrongSchema(t *testing.T) {
	n := startNodes(t)
	failOver := func() { // changes the master without a drain
		n.master = 2 - n.master
		n.all[1].SetRoute(Remote(n.all[n.master].rw))
		n.route()
	}
	t.Run("warnings survive COM_INIT_DB", func(t *testing.T) {
		c := n.logIn(t, n.all[1].rw, wire.CapMultiStatements)
		defer c.conn.Close()
		c.expectOK(2, wire.ComQuery, "SET session_track_schema = OFF; DO 1 / 0")
		c.expectOK(1, wire.ComInitDB, "information_schema")
		if got := c.query("SELECT CONCAT(@@warning_count, DATABASE())"); !strings.HasSuffix(got, "1information_schema") {
			t.Errorf("got %q", got)
		}
	})
	t.Run("the schema survives a reset and a failover", func(t *testing.T) {
		c := n.logIn(t, n.all[1].rw, wire.CapMultiStatements)
		defer c.conn.Close()
		c.expectOK(2, wire.ComQuery, "SET session_track_schema = OFF; USE information_schema")
		c.expectOK(1, wire.ComReset, "")
		failOver()
		if got := c.query("SELECT DATABASE()"); !strings.HasSuffix(got, "information_schema") {
			t.Errorf("got %q", got)
		}
	})
	t.Run("a change in uncertain text ends the session at a failover", func(t *testing.T) {
		c := n.logIn(t, n.all[1].rw, wire.CapMultiStatements)
		defer c.conn.Close()
		c.expectOK(3, wire.ComQuery, `SET sql_mode = ''; SET session_track_schema = "OFF"; USE information_schema`)
		c.expectOK(1, wire.ComReset, "")
		failOver()
		if _, p := readPacket(t, c.conn); !strings.Contains(string(p), "its default schema is not known") {
			t.Errorf("got %q", p)
		}
	})
	t.Run("a statement keeps the schema that it was prepared in", func(t *testing.T) {
		c := n.logIn(t, n.all[1].rw, wire.CapMultiStatements)
		defer c.conn.Close()
		c.expectOK(4, wire.ComQuery, "SET session_track_schema = OFF; PREPARE p FROM 'SELECT DATABASE()'; USE information_schema; PREPARE q FROM 'DO 1'")
		c.query("SELECT 1")
		failOver()
		if got := c.query("EXECUTE p"); got != "\x01t" {
			t.Errorf("got %q", got)
		}
		write(t, c.conn, command(wire.ComQuery, "EXECUTE q")) // the server never reported the schema in which q was prepared
		if _, p := readPacket(t, c.conn); !strings.Contains(string(p), "[lost_value]") {
			t.Errorf("got %q", p)
		}
	})
}

// The master records the session variables in Options.RecordedVariables, even if another member
// forwards the session and tracks its state.
func TestMasterRecordsSessionVariables(t *testing.T) {
	n := startNodes(t, func(o *Options) { o.RecordedVariables = []string{"default_week_format", "innodb_ft_enable_stopword"} })
	c := n.logIn(t, n.all[1].rw, wire.CapMultiStatements)
	defer c.conn.Close()
	var reset time.Time
	expect := func(when string, want map[string]string) {
		t.Helper()
		row := c.query("SELECT LPAD(CONNECTION_ID(), 10, '0')")
		id, _ := strconv.ParseUint(row[max(0, len(row)-10):], 10, 32)
		got := n.all[n.master].Variables(uint32(id))
		if !maps.Equal(got.Changed, want) || !got.Reset.After(reset) {
			t.Errorf("%s: got %v, want %v and a time after %v", when, got, want, reset)
		}
		reset = got.Reset
	}
	c.expectOK(1, wire.ComQuery, "SET default_week_format = 1 + 2, innodb_ft_enable_stopword = 0, sql_notes = 0")
	changed := map[string]string{"default_week_format": "3", "innodb_ft_enable_stopword": "OFF"}
	expect("in a forwarded session", changed)
	n.switchOver(t)
	expect("after a migration to the local server", changed)
	n.switchOver(t)
	expect("after a migration to another member", changed)
	c.expectOK(1, wire.ComReset, "")
	expect("after a reset", nil)
}

// The proxy shortens the server's list of tracked variables with one SET statement. The client must
// not notice that statement, and later changes of variables must still be tracked.
func TestShorteningTrackedListKeepsSessionState(t *testing.T) {
	n := startNodes(t)
	c := n.logIn(t, n.all[1].rw, wire.CapMultiStatements)
	defer c.conn.Close()
	expect := func(query, want string) {
		t.Helper()
		if got := c.query(query); got[1:] != want {
			t.Errorf("%s: got %q, want %q", query, got[1:], want)
		}
	}
	const questions = "SELECT variable_value FROM performance_schema.session_status WHERE variable_name = 'Questions'"
	run := func(statements ...string) (added int) {
		before, _ := strconv.Atoi(c.query(questions)[1:])
		for _, text := range statements {
			c.expectOK(1, wire.ComQuery, text)
		}
		after, _ := strconv.Atoi(c.query(questions)[1:])
		return after - before - 1 - len(statements)
	}
	c.expectOK(1, wire.ComQuery, "CREATE TABLE listed (id INT PRIMARY KEY AUTO_INCREMENT)")
	for name, statements := range map[string][]string{
		"row counts":                  slices.Repeat([]string{"INSERT INTO listed VALUES ()"}, 50),
		"warnings":                    slices.Repeat([]string{"DO 1 / 0"}, 50),
		"an invalid condition number": slices.Repeat([]string{"GET DIAGNOSTICS CONDITION 99 @x = MESSAGE_TEXT"}, 50),
		"a transaction":               slices.Concat([]string{"BEGIN"}, slices.Repeat([]string{"DO 1"}, 50)),
	} {
		if added := run(statements...); added != 0 {
			t.Errorf("%s: the proxy added %d statements", name, added)
		}
		c.expectOK(1, wire.ComQuery, "SET sql_notes = 0")
		c.expectOK(1, wire.ComQuery, "ROLLBACK")
	}
	if added := run(slices.Repeat([]string{"BEGIN", "COMMIT"}, 100)...); added != 1 {
		t.Errorf("the proxy added %d statements, want 1", added)
	}

	c.expectOK(1, wire.ComQuery, "SET default_week_format = 3")
	c.query("SELECT SQL_CALC_FOUND_ROWS 1 FROM listed LIMIT 1")
	for range 50 {
		c.expectOK(1, wire.ComQuery, "COMMIT")
	}
	expect("SELECT CONCAT_WS(' ', FOUND_ROWS(), LAST_INSERT_ID(), ROW_COUNT())", "50 50 0")
	c.expectOK(1, wire.ComQuery, "SET group_concat_max_len = 77")
	n.switchOver(t)
	expect("SELECT CONCAT_WS(' ', @@sql_notes, @@default_week_format, @@group_concat_max_len)", "0 3 77")

	c.expectOK(1, wire.ComQuery, "SET optimizer_trace = 'enabled=on'")
	if added := run(slices.Repeat([]string{"BEGIN", "COMMIT"}, 50)...); added != 0 {
		t.Errorf("the proxy added %d statements to a traced session", added)
	}
}
