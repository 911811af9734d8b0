package mysqld

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
)

// linkAlone returns a new directory whose only file is another name of the given one.
func linkAlone(t *testing.T, s *Server, path string) string {
	t.Helper()
	dir, err := os.MkdirTemp(s.cfg.Dir, "data.copy")
	noError(t, err)
	noError(t, os.Link(path, filepath.Join(dir, filepath.Base(path))))
	return dir
}

func TestEachFileWithPlainRowsIsFoundInCopy(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	s := startServer(t, testConfig(t))
	sqltest.SetWritable(t, s, true)
	sqltest.Exec(t, s, "SET GLOBAL general_log = ON, GLOBAL log_output = 'FILE,TABLE'")
	writeSecrets(t, s, "N")
	sqltest.Exec(t, s, "CREATE TABLE d.system (v TEXT) TABLESPACE innodb_system")
	sqltest.Exec(t, s, "INSERT INTO d.system VALUES (?)", secretValue)
	noError(t, s.Shutdown(sqltest.Context(t)))
	// InnoDB's own doublewrite files may hold only undo pages by now. For those and for the redo log, the undo
	// tablespaces or plainRedoName are reported.
	top, err := filesIn(s.cfg.path(dataName), "[^#]*")
	doublewrite := s.cfg.dataPath("#ib_16384_9.dblwr")
	noError(t, err, os.Link(s.cfg.dataPath("d/t.ibd"), doublewrite))
	var tried []string
	for _, path := range append(top, doublewrite, s.cfg.dataPath("d/t.ibd"), s.cfg.dataPath("mysql/general_log.CSV")) {
		if content, _ := os.ReadFile(path); !bytes.Contains(content, []byte(secretValue)) {
			continue
		}
		tried = append(tried, filepath.Base(path))
		if plain, err := PlainCopy(linkAlone(t, s, path)); len(plain) != 1 {
			t.Errorf("%s is not reported: %v", path, err)
		}
	}
	for _, kind := range []string{"undo_", ".dblwr", "binlog.", "t.ibd", "ibdata1", ".CSV", ".log"} {
		if !strings.Contains(strings.Join(tried, " "), kind) {
			t.Errorf("rows are readable in %q, but not in %s", tried, kind)
		}
	}
}

// A new master writes an unencrypted log that names its prepared XA transactions, but has none of their rows.
func TestLogOfAdoptedXATransactionsIsNotReported(t *testing.T) {
	executed, err := gtid.ParseSet("3e11fa47-71ca-11e1-9e33-c80aa9429562:1-22")
	noError(t, err)
	longest := binlog.XAID{Format: 1, Global: strings.Repeat("g", 64), Branch: strings.Repeat("b", 64)}
	file, err := binlog.PreparedFile("9.7.4", 1, time.Now(), executed, []binlog.XAID{longest, {Format: 1, Global: "x"}})
	noError(t, err)
	withStatement := bytes.Replace(file, []byte("XA END "), []byte("CREATE "), 1)
	for content, want := range map[string]int{string(file): 0, string(withStatement): 1} {
		dir := t.TempDir()
		write(t, filepath.Join(dir, "binlog.000003"), content)
		if plain, err := PlainCopy(dir); len(plain) != want || err != nil {
			t.Errorf("got %q, %v; want %d files", plain, err, want)
		}
	}
}

func TestEncryptedDataIsReportedOnlyWithStrayFile(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	cfg := testConfig(t)
	cfg.KeyDir = t.TempDir()
	cfg.Options = map[string]string{"tmpdir": t.TempDir()}
	s := startServer(t, cfg)
	ctx := sqltest.Context(t)
	writeSecrets(t, s, "Y")
	sqltest.Exec(t, s, "ALTER TABLESPACE mysql ENCRYPTION = 'Y'")
	noError(t, s.Shutdown(ctx), s.Start(ctx))
	write(t, cfg.dataPath("d/being_cloned.ibd"), strings.Repeat("\x00", 1<<16))
	write(t, cfg.path("load/actions.log"), "the node's own logs are not the server's")
	if plain, err := PlainCopies(cfg.Dir); err != nil || len(plain) > 0 {
		t.Errorf("as a copy, the data is reported as %q: %v", plain, err)
	}
	plainTable, err := os.ReadFile(cfg.dataPath("sys/sys_config.ibd"))
	noError(t, err)
	for name, content := range map[string]string{
		"d/orphan.ibd": string(plainTable), "d/no_header.ibd": strings.Repeat("\x00", 512) + string(plainTable[512:]),
		"d/damaged.ibd": strings.Repeat("\xff", 512), "former-host-slow.log": secretValue, "core.123": secretValue,
	} {
		write(t, cfg.dataPath(name), content)
		plain, err := s.Encryption.Plain(ctx)
		if len(plain) != 1 || !slices.ContainsFunc(plain, func(entry string) bool { return strings.Contains(entry, name) }) {
			t.Errorf("with %s, the report is %q: %v", name, plain, err)
		}
		noError(t, os.Remove(cfg.dataPath(name)))
	}
}
