package migration

import (
	"database/sql"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// TestImportHandlesChangesToAccountsAndScheduledEvents changes accounts and scheduled events on
// MySQL 5.7 during two imports. The first import is aborted. The test ends the second import with a
// direct admin API call instead of the command 'import finish', so the nodes must perform every
// step of the cut-over themselves.
func TestImportHandlesChangesToAccountsAndScheduledEvents(t *testing.T) {
	testenv.OnlyFull(t)
	if !fixture.Engine.Version.AtLeast(9, 0) { // the test needs a MySQL release that rejects mysql_native_password logins
		testenv.RunBy(t, "test")
	}
	fixture.Parallel(t)
	source, c := startMigrationSource(t, migrationPlan{source: "5.7"}), startMigrationTarget(t, "", 1)
	ctx, node := fixture.Timeout(t, 4*time.Minute), c.Nodes[0]
	own := fixture.OpenAs(t, node.RO, c.User, c.Password)
	run := func(ok bool, want string, args ...string) {
		t.Helper()
		if out, err := c.Run(ctx, args...); (err == nil) != ok || !strings.Contains(fmt.Sprint(out, err), want) {
			t.Fatalf("phxsql %v should print %q: %v\n%s", args, want, err, out)
		}
	}
	reset := func(ok bool, want, account, password string) {
		t.Helper()
		file := filepath.Join(t.TempDir(), "password")
		if err := os.WriteFile(file, []byte(password), 0o600); err != nil {
			t.Fatal(err)
		}
		run(ok, want, "account", "reset", account, "--password-file", file)
	}
	shows := func(db *sql.DB, query, want string) {
		t.Helper()
		testenv.EventuallyNil(t, query, func() error {
			var got sql.NullString
			if err := db.QueryRowContext(ctx, query).Scan(&got); err != nil || got.String != want {
				return fmt.Errorf("got %q, want %q: %v", got.String, want, err)
			}
			return nil
		})
	}
	inCluster := func(statements ...string) {
		t.Helper()
		if err := c.Exec(ctx, statements...); err != nil {
			t.Fatal(err)
		}
	}
	const (
		events   = "SELECT CONCAT(@@event_scheduler, ': ', GROUP_CONCAT(event_name, ' ', status ORDER BY event_name)) FROM information_schema.events"
		settings = "SELECT CONCAT_WS(' ', definer, sql_mode, time_zone, character_set_client, collation_connection) " +
			"FROM information_schema.events WHERE event_name = 'tick'"
		users = "SELECT GROUP_CONCAT(user ORDER BY user) FROM mysql.user WHERE user LIKE 'u\\_%'"
		every = " ON SCHEDULE EVERY 1 SECOND "
	)
	from := moverUser + "@" + source.addr
	source.server.Exec(t, "CREATE DATABASE shop", "CREATE TABLE shop.ticks (id INT PRIMARY KEY AUTO_INCREMENT)",
		"CREATE USER u_web IDENTIFIED BY 'wp', u_former IDENTIFIED BY 'x', u_both IDENTIFIED BY 'of the source'",
		"GRANT ALL ON `sh%`.* TO u_web", "GRANT SELECT ON shop.* TO u_both",
		"CREATE EVENT shop.was_on"+every+"DO DO 1", "CREATE EVENT shop.was_off"+every+"DISABLE DO DO 1",
		"CREATE EVENT shop.parked"+every+"DISABLE ON SLAVE DO DO 1",
		"SET sql_mode = 'ANSI_QUOTES,NO_BACKSLASH_ESCAPES,NO_ENGINE_SUBSTITUTION', time_zone = '+03:00', NAMES latin1",
		"CREATE DEFINER = author EVENT shop.tick"+every+"DO INSERT INTO ticks VALUES ()",
		"SET sql_mode = DEFAULT, time_zone = DEFAULT, NAMES utf8mb4")
	inCluster("CREATE DATABASE local", "CREATE EVENT local.own"+every+"DO DO 1",
		"CREATE USER u_both IDENTIFIED BY 'of the cluster'", "GRANT SELECT ON shop.* TO u_both")

	run(true, "phxsql import finish", "import", "--source", from, withoutTLS)
	source.server.Exec(t, "CREATE USER u_new IDENTIFIED WITH sha256_password BY 'new'", "GRANT SELECT, INSERT ON *.* TO u_new")
	shows(own, users, "u_both,u_former,u_new,u_web")
	reset(true, "u_web@%", "u_web", "wp")
	const write = "INSERT INTO shop.ticks VALUES ()"
	connected, err := fixture.OpenAs(t, node.RW, "u_web", "wp").Conn(ctx)
	fixture.NoError(t, err)
	defer connected.Close()
	_, err = connected.ExecContext(ctx, write)
	fixture.NoError(t, err)
	run(true, "", "import", "abort")
	if _, err := connected.ExecContext(ctx, write); err == nil {
		t.Error("a connected session writes after the abort")
	}
	fixture.NoError(t, node.KillServer())
	testenv.EventuallyNil(t, "a write to the cluster's own data", func() error {
		return c.Exec(ctx, "CREATE TABLE IF NOT EXISTS local.t (id INT PRIMARY KEY)")
	})
	if err := c.Exec(ctx, write); !wire.HasCode(err, wire.CodeSchemaReadOnly) {
		t.Errorf("the cluster's own account writes to the copy: %v", err)
	}
	const locked = "SELECT GROUP_CONCAT(user ORDER BY user) FROM mysql.user WHERE user LIKE 'u\\_%' AND account_locked = 'Y'"
	shows(own, locked, "u_former,u_new,u_web")
	shows(own, "SELECT CONCAT(@@event_scheduler, ': ', GROUP_CONCAT(event_name)) FROM information_schema.events WHERE status = 'ENABLED'", "ON: own")
	run(false, "has not taken over", "import", "finish")
	inCluster("DROP EVENT local.own")

	run(true, "phxsql import finish", "import", "--source", from, withoutTLS)
	source.server.Exec(t, "DROP USER u_former", "CREATE USER u_late IDENTIFIED BY 'late'",
		"GRANT SELECT (id) ON shop.ticks TO u_late", "SET GLOBAL event_scheduler = OFF",
		"CREATE EVENT shop.late"+every+"DISABLE DO DO 1", "ALTER EVENT shop.was_on DISABLE", "ALTER EVENT shop.was_off ENABLE",
		"CREATE EVENT shop.parked2"+every+"DISABLE ON SLAVE DO DO 1", "CREATE EVENT shop.parked3"+every+"DO DO 1", "ALTER EVENT shop.parked3 DISABLE ON SLAVE")
	run(false, "u_late@% (mysql_native_password)", "import", "finish")
	run(true, "u_both@%", "import", "status")
	reset(false, "not the password", "u_late", "a wrong one")
	reset(true, "u_late@%", "u_late", "late")
	reset(true, "u_both@%", "u_both", "of the source")
	source.server.Exec(t, "RENAME USER u_late TO u_last")
	run(false, "GRANT CREATE USER", "import", "finish")
	source.server.Exec(t, "GRANT CREATE USER ON *.* TO "+moverUser)
	res, err := finishWhenCaughtUp(ctx, c)
	if err != nil || len(res.Notices) != 2 || !strings.Contains(res.Notices[0].Reason, "shop.tick, shop.was_off") ||
		res.Notices[1].Name != "read_only_not_persisted" {
		t.Fatalf("the cut-over: %+v, %v", res, err)
	}
	t.Logf("writes were paused for %v", time.Duration(res.Pause))
	shows(own, users, "u_both,u_last,u_new,u_web")
	shows(own, locked, "")
	shows(source.own, locked, "u_new,u_web")
	for user, password := range map[string]string{"u_web": "wp", "u_last": "late", "u_both": "of the source", moverUser: sourcePassword} {
		shows(fixture.OpenAs(t, node.RW, user, password), "SELECT COUNT(id) >= 0 FROM shop.ticks", "1")
	}
	shows(own, "SELECT CONCAT(insert_priv, @@partial_revokes) FROM mysql.user WHERE user = 'u_new'", "Y0")
	const statuses = ": late DISABLED,parked DISABLED,parked2 DISABLED,parked3 DISABLED,tick ENABLED,was_off ENABLED,was_on DISABLED"
	shows(own, events, "OFF"+statuses)
	shows(own, settings, "author@% ANSI_QUOTES,NO_BACKSLASH_ESCAPES,NO_ENGINE_SUBSTITUTION +03:00 latin1 latin1_swedish_ci")

	var ticks string
	if err := source.own.QueryRowContext(ctx, "SELECT COUNT(*) FROM shop.ticks").Scan(&ticks); err != nil {
		t.Fatal(err)
	}
	if err := node.KillServer(); err != nil {
		t.Fatal(err)
	}
	master := fixture.OpenAs(t, node.RW, c.User, c.Password)
	shows(master, events, "OFF"+statuses)
	shows(master, "SELECT COUNT(*) FROM shop.ticks", ticks)
	run(true, "", "config", "set", "engine.run_events", "true")
	shows(master, "SELECT COUNT(*) > "+ticks+" FROM shop.ticks", "1")
	run(true, "", "import", "finish")
	shows(master, "SELECT COUNT(*) FROM mysql.user WHERE user_attributes LIKE '%phxsql_import%'", "0")
}
