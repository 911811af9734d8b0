package proxy

import (
	"database/sql"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
)

// claimants is the number of claims on one node. More than half of them begin after another one has
// finished.
const claimants = 40

// sessionSummary reads defaults of the server and of InnoDB, and what openClaimants has set.
const sessionSummary = "SELECT CONCAT_WS(' ', @@div_precision_increment, @@innodb_lock_wait_timeout, @@time_zone, @@sql_mode, @@autocommit, " +
	"@@character_set_client, @@character_set_results, @@collation_connection, @@collation_database, @@innodb_strict_mode, DATABASE(), LAST_INSERT_ID(), @v)"

// openClaimants returns sessions with named locks, and the value of sessionSummary in each.
func openClaimants(n *claimingNodes, member int) map[*sql.Conn]string {
	settings := []string{
		"DO 0", "SET NAMES latin1 COLLATE latin1_bin", "SET time_zone = '+07:45', sql_mode = 'ANSI,NO_BACKSLASH_ESCAPES'", "SET autocommit = OFF",
		"SET @v = 'kept'", "USE information_schema", "SET div_precision_increment = 2", "INSERT INTO r () VALUES ()",
	}
	sessions := map[*sql.Conn]string{}
	for i := range claimants {
		conn, summary := n.connect(member, settings[i%len(settings)], fmt.Sprintf("SELECT GET_LOCK('claim %d', 9)", i), sessionSummary)
		sessions[conn] = summary
	}
	return sessions
}

// checkClaimants closes the sessions.
func checkClaimants(t *testing.T, n *claimingNodes, sessions map[*sql.Conn]string) {
	t.Helper()
	for conn, want := range sessions {
		if got := n.ask(conn, sessionSummary); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
		if got := n.ask(conn, "SELECT RELEASE_ALL_LOCKS()"); got != "1" {
			t.Errorf("%s: the session has released %s locks", want, got)
		}
		conn.Close()
	}
}

// claimingMembers has the distance of a member from the master whose successor gets the claims.
var claimingMembers = map[string]int{"at the next master": 1, "at another node": 2}

func TestClaimsShareTheirDefaults(t *testing.T) {
	n := startClaimingNodes(t)
	reads, sets := countStatements(t, "^SELECT.*@@auto_increment_increment"), countStatements(t, "^SET .*character_set_client = ")
	for name, distance := range claimingMembers {
		sessions := openClaimants(n, n.master+distance)
		earlierReads, earlierSets := reads(), sets()
		n.failOver()
		checkClaimants(t, n, sessions)
		if got := reads() - earlierReads; got > claimants/2 {
			t.Errorf("%s: %d of %d claims have read their defaults", name, got, claimants)
		}
		if got := sets() - earlierSets; got > claimants*3/2 {
			t.Errorf("%s: %d claims have needed %d statements for their settings", name, claimants, got)
		}
	}
}

func TestClaimsKeepTheirDefaultsWhileGlobalsChange(t *testing.T) {
	const undo = "SET GLOBAL innodb_lock_wait_timeout = DEFAULT, div_precision_increment = DEFAULT"
	s := realMysqld(t)
	var calls atomic.Int64 // the change follows the call of Options.Generation that counts this down to 0
	var changing atomic.Bool
	n := startClaimingNodes(t, func(o *Options) {
		o.Generation = func() uint64 {
			if calls.Add(-1) == 0 {
				changing.Store(true)
				s.exec(t, "SET GLOBAL innodb_lock_wait_timeout = 7, div_precision_increment = 9")
				changing.Store(false)
			}
			if changing.Load() {
				return 0
			}
			return testGeneration()
		}
	})
	defer s.exec(t, undo)
	for _, distance := range claimingMembers {
		sessions := openClaimants(n, n.master+distance)
		calls.Store(int64(claimants * distance * 5 / 4)) // a forwarded claim causes more calls
		n.failOver()
		checkClaimants(t, n, sessions)
		if left := calls.Swap(0); left > 0 {
			t.Errorf("the claims have ended %d calls before the change", left)
		}
		s.exec(t, undo)
	}
}

// Most logins get the defaults of the sessions, but no login can rely on that.
func TestClaimsKeepTheirDefaultsDespiteInitConnect(t *testing.T) {
	n := startClaimingNodes(t)
	defer n.exec(t, "SET GLOBAL init_connect = DEFAULT")
	sessions := openClaimants(n, 2)
	n.failOver("SET GLOBAL init_connect = 'SET innodb_lock_wait_timeout = IF(CONNECTION_ID() % 4, 50, 7)'")
	checkClaimants(t, n, sessions)
}

// The second byte of some of these characters is a backslash or a backtick.
func TestTextsInOtherCharacterSetsSurviveChangeOfMaster(t *testing.T) {
	n := startClaimingNodes(t)
	for i, c := range []struct{ setting, text string }{
		{"NAMES gbk", "\xc8\xd5\xbd\xe1"},
		{"NAMES gbk", "\x81\x5c\x81\x60a"},
		{"NAMES gb18030", "\x81\x30\x84\x36\xc8\xd5"},
		{"NAMES sjis", "\x95\x5c\x8e\xa6"},
		{"NAMES big5", "\xb3\x5c\xa5\x5c"},
		{"NAMES euckr", "\xc7\xd1\xb1\xdb"},
		{"NAMES cp1251", "\xe4\xe5\xed\xfc"},
		{"NAMES latin1", "caf\xe9"},
		{"CHARACTER SET gbk", "\xc8\xd5\xbd\xe1"},
	} {
		quoted := "'" + c.text + "'"
		conn, prepared := n.connect(n.master+i, "SET "+c.setting, "PREPARE s FROM 'SELECT HEX('"+quoted+"')'", "EXECUTE s")
		expect := func(text, want string) {
			if got := n.ask(conn, text); got != want {
				t.Errorf("%s: %q returns %s, want %s", c.setting, text, got, want)
			}
		}
		if left, err := n.all[n.master].Drain(t.Context()); left != 0 || err != nil {
			t.Errorf("drain: %d left, %v", left, err)
		}
		n.failOver()
		expect("EXECUTE s", prepared)
		expect("SET @v = "+quoted, "")
		expect("SELECT GET_LOCK("+quoted+", 9)", "1")
		n.failOver()
		expect("EXECUTE s", prepared)
		expect("SELECT RELEASE_LOCK("+quoted+")", "1")
		if strings.HasPrefix(c.setting, "NAMES") { // otherwise the server has converted the value
			expect("SELECT HEX(@v) = HEX("+quoted+") AND COLLATION(@v) = COLLATION("+quoted+")", "1")
		}
		conn.Close()
	}
}
