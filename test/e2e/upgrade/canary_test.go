package upgrade

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// While one member runs the later series, the master refuses what that member could not apply. A statement that it
// cannot recognize stops the member, and the command in the hint brings it back.
func TestHalfFinishedUpgrade(t *testing.T) {
	if *engines == "" {
		testenv.RunBy(t, "test-upgrade")
	}
	c, earlier := startBeforeUpgrade(t, 3)
	ctx := fixture.Timeout(t, 10*time.Minute)
	const create = "CREATE USER report IDENTIFIED WITH mysql_native_password"
	execute(t, c, nativeAccount, "CREATE PROCEDURE shop.plain() BEGIN "+create+"; END", `CREATE PROCEDURE shop.computed() BEGIN
		SET @q = CONCAT('CREATE USER hidden IDENTIFIED WITH mysql_', 'native_password BY ''Hidden-12345'''); PREPARE s FROM @q; EXECUTE s; END`)
	first := fixture.SomeFollower(t, c)
	runUpgrade(t, c, "--new-series", "--no-trial", "--accept", "native_password", "--first", fmt.Sprint(first.ID))
	for _, addr := range []string{fixture.Master(t, c, ctx).RW, first.RW} {
		conn, err := fixture.OpenAs(t, addr, c.User, c.Password).Conn(ctx)
		fixture.NoError(t, err)
		_, err = conn.ExecContext(ctx, "SET @q = CONCAT('ALTER TABLE shop.item ADD ext', 'ernal INT')")
		fixture.NoError(t, err)
		for _, text := range []string{
			create, hashedTable, hashedView,
			"CALL shop.plain()", "PREPARE s FROM '" + create + "'", "PREPARE s FROM @q", "CREATE INDEX i ON shop.item (library)",
			"CREATE TABLE shop.line (id INT PRIMARY KEY REFERENCES item (id))", "CREATE PROCEDURE shop.p() BEGIN DO 1; SELECT library FROM item; END",
			"GRANT SELECT ON shop.* TO web", "ALTER USER 'web'@'%' IDENTIFIED BY 'Other-12345'", "SET PASSWORD FOR web = 'Other-12345'",
		} {
			if _, err := conn.ExecContext(ctx, text); err == nil || !strings.Contains(err.Error(), "could not replicate") {
				t.Fatalf("%s: %v", text, err)
			}
		}
		conn.Close()
	}
	fixture.NoError(t, c.Exec(ctx, "UPDATE shop.item SET library = 2", "CREATE INDEX i ON shop.item (`library`)",
		"ALTER USER web IDENTIFIED WITH caching_sha2_password BY 'Web-12345'", "GRANT SELECT ON shop.* TO web"))

	fixture.NoError(t, c.Exec(ctx, "CALL shop.computed()"))
	var status string
	var command []string
	fixture.NoError(t, drill.Eventually(ctx, func() error {
		status, _ = c.Run(ctx, "status")
		command = regexp.MustCompile(`'phxsql (engine upgrade --put-back \S+)'`).FindStringSubmatch(status)
		if command == nil || !strings.Contains(status, "step_failing") {
			return fmt.Errorf("the member has not stopped for good:\n%s", status)
		}
		return nil
	}))
	if !strings.Contains(status, "CREATE USER 'hidden'") {
		t.Fatalf("a statement that the master has admitted has stopped the member:\n%s", status)
	}
	var version string
	if err := fixture.OpenAs(t, first.RO, c.User, c.Password).QueryRowContext(ctx, "SELECT VERSION()").Scan(&version); err == nil {
		t.Errorf("MySQL %s answers for the stopped member", version)
	}
	failedUpgrade(t, c, "", command[1])
	t.Log(fixture.MustRun(t, ctx, c, strings.Fields(command[1])...))
	awaitEngines(t, c, nil, earlier.Version.Release())
	execute(t, c, create)
	serverLog, err := os.ReadFile(mysqld.ErrorLog(filepath.Join(first.Dir(), "mysqld")))
	fixture.NoError(t, err)
	why, _ := c.Run(ctx, "why", "-o", "json")
	log, err := os.ReadFile(first.LogFile)
	fixture.NoError(t, err)
	hash := regexp.MustCompile(`.*\*[0-9A-F]{40}`).FindString(status + why + string(log) + string(serverLog))
	if hash != "" || strings.Contains(status, "automatic") {
		t.Errorf("the status promises an automatic repair, or a hash is shown: %s", hash)
	}
}
