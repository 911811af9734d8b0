package recovery

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// enableBackups turns backups on. It checks that an undo recommends no restore that cannot work.
func (r *round) enableBackups() {
	table := r.schema + ".t"
	r.exec("CREATE TABLE " + table + " (id INT)")
	early := r.mistake(table, "TRUNCATE "+table)[0]
	fixture.CheckRefused(r.T, r.Cluster, "backups are off", "undo", early)
	r.backups = fixture.EnableBackups(r.T, r.Cluster, r.TempDir())
	r.backups.Await(r.T)
	fixture.CheckRefused(r.T, r.Cluster, "earliest restorable point", "undo", early)
}

// restore makes a mistake that cannot be undone, and runs the restore that the undo prints. Clients
// write to the table before the mistake, and afterward if it still exists.
func (r *round) restore() {
	if r.seed%10 == 0 {
		fixture.MustRun(r.T, r.ctx, r.Cluster, "backup", "now") // keep the replay short
	}
	rows := []int{20, 300, 3000}[r.random.IntN(3)]
	parent := r.schema + ".parent"
	table := r.schema + ".t"
	r.exec("CREATE TABLE "+parent+" (id INT PRIMARY KEY)", "INSERT "+parent+" VALUES (1), (2)",
		"CREATE TABLE "+table+" (id INT PRIMARY KEY, a INT, b INT, p INT DEFAULT 1, note INT, FOREIGN KEY (p) REFERENCES "+parent+" (id) ON DELETE CASCADE)",
		fill(table, 1, rows), "UPDATE "+table+" SET p = 2 WHERE id % 2 = 0")
	want, w := r.records(table), r.startWriters(table, rows, true)
	mistakes := []string{
		"DROP DATABASE " + r.schema, "DELETE FROM " + parent + " WHERE id = 2", "TRUNCATE " + table,
		"ALTER TABLE " + table + " DROP note", "DROP TABLE " + table,
	}
	mistake := mistakes[r.seed%uint64(len(mistakes))]
	if strings.HasPrefix(mistake, "DROP") {
		w.stop()
	}
	gtid, live := r.pausedMistake(w, want, mistake)
	restored := r.restoreTwice(r.advice(gtid, strings.HasPrefix(mistake, "DELETE")))
	w.stop()
	if !strings.Contains(restored, ".") {
		restored += ".t"
	}
	if got := r.records(restored); !maps.Equal(got, want) {
		r.Errorf("%s has %v, want %v", restored, got, want)
	}
	if live == nil {
		return
	}
	w.applyTo(live)
	if got := r.records(table); !maps.Equal(got, live) {
		r.Errorf("after the restore, the table in use has %v, want %v", got, live)
	}
}

// pausedMistake makes a mistake between two writes of the clients, and moves their earlier writes
// into the model. It returns the mistake's GTID, and the table's rows unless it was dropped.
func (r *round) pausedMistake(w *writers, model map[int]record, mistake string) (gtid string, after map[int]record) {
	w.running.Lock()
	defer w.running.Unlock()
	w.applyTo(model)
	clear(w.writes)
	table := r.schema + ".t"
	if strings.HasPrefix(mistake, "DELETE") {
		return r.mistake(r.schema+".parent", mistake)[0], r.records(table)
	}
	gtid = r.mistake(table, mistake)[0]
	if strings.HasPrefix(mistake, "DROP") {
		return gtid, nil
	}
	return gtid, r.records(table)
}

// advice returns the output of an undo that recommends a restore. For a DELETE that has cascaded,
// it also reverts the deletion of the parent.
func (r *round) advice(gtid string, cascaded bool) string {
	_, err := r.Cluster.Run(r.ctx, "undo", gtid, "--yes", "--overwrite")
	if err == nil {
		r.Fatal("the undo succeeds")
	}
	if !cascaded {
		return err.Error()
	}
	out := fixture.MustRun(r.T, r.ctx, r.Cluster, "undo", gtid, "--yes", "--without-cascades")
	fixture.NoError(r.T, fixture.CheckValue(r.Cluster, fixture.Master(r.T, r.Cluster, r.ctx), "SELECT COUNT(*) FROM "+r.schema+".parent", "2"))
	return out
}

// restoreTwice runs the one restore command in the output of an undo, with only the words in
// capitals replaced. A second run must be refused. The result is the name of the restored copy.
func (r *round) restoreTwice(output string) string {
	commands := strings.Split(output, "\n  phxsql ")[1:]
	if len(commands) != 1 {
		r.Fatalf("want one restore command: %s", output)
	}
	password := filepath.Join(r.TempDir(), "password")
	fixture.NoError(r.T, os.WriteFile(password, []byte(r.Password), 0o600))
	line, _, _ := strings.Cut(commands[0], "\n")
	command := strings.Fields(line)
	for placeholder, value := range map[string]string{
		"KEY_FILE": r.backups.Key, "NEW_DIRECTORY": mysqltest.Dir(r), "USER": r.User, "PASSWORD_FILE": password,
	} {
		command[slices.Index(command, placeholder)] = value
	}
	r.backups.At = time.Now()
	r.backups.Await(r.T)
	fixture.MustRun(r.T, r.ctx, r.Cluster, command...)
	_, err := r.Cluster.Run(r.ctx, command...)
	if text := fmt.Sprint(err); !strings.Contains(text, "choose another name") && !strings.Contains(text, "not empty") {
		r.Errorf("the second restore: %v", err)
	}
	return command[slices.Index(command, "--into")+1]
}
