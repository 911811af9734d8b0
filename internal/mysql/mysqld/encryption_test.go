package mysqld

import (
	"bytes"
	"database/sql"
	"errors"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/powerloss"
	"github.com/phxsql/phxsql/internal/mysql/innodb"
	"github.com/phxsql/phxsql/internal/mysql/keyring"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/retry"
)

const secretValue = "4111-1111-secret"

func noError(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// filesWithSecret returns the files of a server in which secretValue is readable.
func filesWithSecret(t *testing.T, s *Server) (names []string) {
	t.Helper()
	noError(t, filepath.WalkDir(s.cfg.Dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return ignoreMissing(err)
		}
		content, err := os.ReadFile(path)
		if bytes.Contains(content, []byte(secretValue)) {
			names = append(names, d.Name())
		}
		return ignoreMissing(err)
	}))
	return names
}

func writeSecrets(t *testing.T, s *Server, encryption string) {
	t.Helper()
	sqltest.SetWritable(t, s, true)
	sqltest.Exec(t, s, "CREATE DATABASE d")
	sqltest.Exec(t, s, "CREATE TABLE d.t (id SERIAL, v TEXT) ENCRYPTION = '"+encryption+"'")
	sqltest.Exec(t, s, "INSERT INTO d.t (v) SELECT REPEAT(?, 50) FROM information_schema.collations LIMIT 100", secretValue)
	sqltest.Exec(t, s, "UPDATE d.t SET v = ?", secretValue)
	noError(t, s.SyncRedoLog(sqltest.Context(t))) // a kill would otherwise roll back the last commit
}

func checkSecrets(t *testing.T, s *Server) {
	t.Helper()
	if n := sqltest.Scan[int](t, s, "SELECT COUNT(*) FROM d.t WHERE v = ?", secretValue); n != 100 {
		t.Errorf("%d rows are readable", n)
	}
}

// reopenEncrypted kills a server, and starts it with a new key directory.
func reopenEncrypted(t *testing.T, old *Server) *Server {
	t.Helper()
	noError(t, old.Close())
	cfg := old.cfg
	cfg.KeyDir = t.TempDir()
	s, err := Open(cfg)
	noError(t, err)
	t.Cleanup(func() { noError(t, s.Close()) })
	sqltest.Start(t, s)
	return s
}

func TestEncryptedServerNeedsItsCurrentKeyring(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	cfg := testConfig(t)
	cfg.KeyDir = t.TempDir()
	cfg.Options = map[string]string{"tmpdir": t.TempDir()}
	var logged []byte
	cfg.ReadBinlog = func(content []byte) { logged = append(logged, content...) }
	s := startServer(t, cfg)
	ctx, file := sqltest.Context(t), keyring.Path(cfg.KeyDir)
	outdated, err := os.ReadFile(file)
	noError(t, err, s.Encryption.Rotate(ctx))
	if executed := sqltest.Executed(t, s); executed != "" {
		t.Errorf("a local rotation has the GTIDs %s", executed)
	}
	writeSecrets(t, s, "Y")
	sqltest.Exec(t, s, "CALL mysql.phxsql_rotate_innodb_key()")
	sqltest.Exec(t, s, "CALL mysql.phxsql_rotate_binlog_key()")
	sqltest.Exec(t, s, "CREATE TEMPORARY TABLE d.spilled SELECT REPEAT(a.v, 250) FROM d.t a, d.t b")
	if plain, err := s.Encryption.Plain(ctx); err != nil || len(plain)+len(filesWithSecret(t, s)) > 0 {
		t.Errorf("rows are readable in %v, and the report is %q: %v", filesWithSecret(t, s), plain, err)
	}
	if rest, err := s.Encryption.Unencryptable(ctx); err != nil || (len(rest) == 0) != (datadir.InMemory(cfg.Dir) && datadir.InMemory(cfg.Options["tmpdir"])) {
		t.Errorf("the unencryptable files are %q: %v", rest, err)
	}
	for option, values := range map[string]struct{ safe, unsafe string }{
		"innodb_redo_log_encrypt": {"ON", "OFF"}, "innodb_change_buffering": {"NONE", "inserts"}, "innodb_file_per_table": {"ON", "OFF"},
	} {
		noError(t, s.Options.CheckKeyring(ctx, map[string]string{option: values.safe}))
		if s.Options.CheckKeyring(ctx, map[string]string{option: values.unsafe}) == nil {
			t.Errorf("%s = %s is accepted", option, values.unsafe)
		}
	}
	noError(t, s.Kill(), os.Rename(file, file+".current"), os.WriteFile(file, outdated, 0o600))
	if err := s.Start(ctx); !errors.Is(err, keyring.ErrUnusable) || !s.Keyring.NoteStart(err) {
		t.Fatalf("with an outdated keyring: %v", err)
	}
	noError(t, os.Rename(file+".current", file), s.Start(ctx))
	checkSecrets(t, s)
	if !bytes.Contains(logged, []byte(secretValue)) {
		t.Error("the binary log was not decrypted")
	}
	noError(t, s.Close())
	for _, cfg.KeyDir = range []string{"", t.TempDir()} {
		if _, err := Open(cfg); !errors.Is(err, keyring.ErrUnusable) {
			t.Errorf("with the key directory %q: %v", cfg.KeyDir, err)
		}
	}
}

func TestConversionErasesOldRows(t *testing.T) {
	testenv.OnlyLong(t)
	s := startServer(t, testConfig(t))
	ctx := sqltest.Context(t)
	writeSecrets(t, s, "N")
	noError(t, s.Shutdown(ctx))
	before := strings.Join(filesWithSecret(t, s), " ")
	for _, kind := range []string{"undo_", "#ib_redo", ".dblwr", "binlog.", "t.ibd"} {
		if !strings.Contains(before, kind) {
			t.Errorf("without encryption, rows are readable in %s, but not in %s", before, kind)
		}
	}
	s = reopenEncrypted(t, s)
	sqltest.SetWritable(t, s, true)
	sqltest.Exec(t, s, "ALTER TABLE d.t ENCRYPTION = 'Y'")
	sqltest.Exec(t, s, "SET GLOBAL slow_query_log = ON, GLOBAL super_read_only = ON")
	if plain, err := s.Encryption.Plain(ctx); len(plain) != 3 {
		t.Errorf("with old pages, a slow query log and the default tmpdir, the report is %q: %v", plain, err)
	}
	slowLog := sqltest.Scan[string](t, s, "SELECT @@slow_query_log_file")
	noError(t, s.Shutdown(ctx), s.Start(ctx))
	checkSecrets(t, s)
	if plain, err := s.Encryption.Plain(ctx); len(plain) != 2 || !slices.Contains(plain, slowLog+" (delete it)") || len(filesWithSecret(t, s)) > 0 {
		t.Errorf("rows are readable in %v, and the report is %q: %v", filesWithSecret(t, s), plain, err)
	}
}

func TestRowsLeftInSystemTablespaceAreReported(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	s := startServer(t, testConfig(t))
	ctx := sqltest.Context(t)
	writeSecrets(t, s, "N")
	if plain, err := s.Encryption.plainSystem(ctx); err != nil || len(plain) > 0 {
		t.Errorf("at first, the report is %q: %v", plain, err)
	}
	sqltest.Exec(t, s, "ALTER TABLE d.t TABLESPACE innodb_system")
	sqltest.Exec(t, s, "ALTER TABLE d.t TABLESPACE innodb_file_per_table")
	if plain, err := s.Encryption.plainSystem(ctx); len(plain) != 1 {
		t.Errorf("rows are readable in %v, and the report is %q: %v", filesWithSecret(t, s), plain, err)
	}
}

// insertBuffered writes index entries with secretValue after a restart. InnoDB buffers them if it may, because their pages
// are not in the buffer pool. The index has 200 pages, of which few overflow and must be read, so the entries fill
// several pages of the change buffer. Entries that fit into its root would leave no trace.
func insertBuffered(t *testing.T, s *Server, encryption string) {
	t.Helper()
	const insert = `INSERT INTO d.t (v) WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 400)
		SELECT CONCAT(SHA2(RAND(), 256), '` + secretValue + `', REPEAT('.', 500)) FROM n, n copies WHERE copies.i <= ?`
	sqltest.SetWritable(t, s, true)
	sqltest.Exec(t, s, "CREATE DATABASE IF NOT EXISTS d")
	sqltest.Exec(t, s, "CREATE TABLE d.t (id INT AUTO_INCREMENT PRIMARY KEY, v VARCHAR(700), KEY (v)) STATS_AUTO_RECALC = 0 ENCRYPTION = '"+encryption+"'")
	for _, copies := range []int{10, 1} {
		sqltest.SetWritable(t, s, true)
		sqltest.Exec(t, s, insert, copies)
		restartNormally(t, s)
	}
}

func restartNormally(t *testing.T, s *Server) {
	t.Helper()
	ctx := sqltest.Context(t)
	sqltest.SetWritable(t, s, false)
	noError(t, s.Shutdown(ctx), s.Start(ctx))
}

func TestChangeBufferIsErasedAndStaysEmpty(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	cfg := testConfig(t)
	// The low I/O capacity keeps the merges in the background from emptying the buffer while it is filled.
	cfg.Options = map[string]string{changeBuffering: "all", "innodb_buffer_pool_load_at_startup": "OFF", "innodb_io_capacity": "100"}
	s := startServer(t, cfg)
	system := s.cfg.dataPath("ibdata1")
	readable := func() bool {
		content, err := os.ReadFile(system)
		noError(t, err)
		found := bytes.Contains(content, []byte(secretValue))
		if reported, err := innodb.ChangeBufferHasEntries(system); err != nil || (found && !reported) {
			t.Fatalf("entries are readable, but not reported: %v", err)
		}
		return found
	}
	insertBuffered(t, s, "N")
	sqltest.SetWritable(t, s, true)
	sqltest.Exec(t, s, "CREATE TABLE d.logged (v TEXT)")
	sqltest.Exec(t, s, "INSERT INTO d.logged VALUES (REPEAT(?, 100))", secretValue) // for the end of the redo log
	noError(t, s.SyncRedoLog(sqltest.Context(t)))
	s = reopenEncrypted(t, s)
	if !readable() {
		t.Fatal("InnoDB has buffered no entry")
	}
	const countEntries = "SELECT COUNT(*) FROM d.t FORCE INDEX (v) WHERE v > ''" // reading the index merges its entries
	if got := sqltest.Scan[int](t, s, countEntries); got != 4400 {
		t.Errorf("the index has %d entries", got)
	}
	sqltest.SetWritable(t, s, true)
	sqltest.Exec(t, s, "DROP TABLE d.t, d.logged")
	checkGuardedErasure(t, s)
	if plain, err := s.Encryption.plainPages(sqltest.Context(t)); err != nil || len(plain) > 0 || readable() {
		t.Errorf("after a restart, the report is %q: %v", plain, err)
	}

	insertBuffered(t, s, "Y")
	if readable() {
		t.Error("InnoDB has buffered the entries of an encrypted table")
	}
	// InnoDB verifies the erased pages when it takes them from the free list, and when it writes them again.
	sqltest.Exec(t, s, "SET GLOBAL "+changeBuffering+" = 'all'")
	sqltest.SetWritable(t, s, true)
	sqltest.Exec(t, s, "INSERT INTO d.t (v) SELECT CONCAT(SHA2(RAND(), 256), MID(v, 65)) FROM d.t FORCE INDEX (PRIMARY) LIMIT 400")
	restartNormally(t, s)
	if got := sqltest.Scan[int](t, s, countEntries); got != 4800 {
		t.Errorf("the index has %d entries", got)
	}
}

func TestKeysOfOwnKeyringAreTakenOver(t *testing.T) {
	testenv.OnlyLong(t)
	s := startWithKeyring(t, 7)
	writeSecrets(t, s, "Y")
	s = reopenEncrypted(t, s)
	isReported := func() bool {
		plain, err := s.Encryption.Plain(sqltest.Context(t))
		noError(t, err)
		return strings.Contains(strings.Join(plain, "; "), "the former keyring "+s.cfg.path("keyring"))
	}
	if !isReported() {
		t.Error("the former keyring is beside the data, but is not reported")
	}
	noError(t, os.Remove(s.cfg.path("keyring")))
	if isReported() {
		t.Error("the former keyring is reported after its removal")
	}
	noError(t, s.Kill(), s.Start(sqltest.Context(t)))
	checkSecrets(t, s)
	noError(t, s.Kill())
	write(t, s.cfg.dataPath(manifestName), `{"components": "file://component_keyring_kmip"}`)
	if err := s.Start(sqltest.Context(t)); !errors.Is(err, keyring.ErrUnusable) {
		t.Errorf("with another kind of keyring: %v", err)
	}
}

// The keys have a disk of their own, which loses everything that was not synced.
func TestPowerCutsDuringRotations(t *testing.T) {
	testenv.OnlyLong(t)
	if err := powerloss.Possible(); err != nil {
		t.Skip(err)
	}
	cfg := testConfig(t)
	cfg.KeyDir = filepath.Join(t.TempDir(), "keys")
	keys, err := powerloss.Mount(powerloss.Options{Dir: cfg.KeyDir, Store: filepath.Join(t.TempDir(), "store")})
	noError(t, err)
	t.Cleanup(func() { noError(t, keys.Close()) })
	s, disk := powerServer(t, cfg)
	powerTables(t, s)
	random := rand.New(rand.NewPCG(testenv.Seed(t, 1), 4))
	noError(t, s.Local.Write(t.Context(), func(conn *sql.Conn) error {
		return table.Exec(t.Context(), conn, "ALTER TABLE power.t0 ENCRYPTION = 'Y'", "ALTER TABLESPACE mysql ENCRYPTION = 'Y'")
	}))
	for range *powerRounds {
		var rotating sync.WaitGroup
		noError(t, s.Encryption.Rotate(t.Context()))
		rotating.Go(func() {
			for err := error(nil); err == nil; {
				err = s.Encryption.Rotate(t.Context())
			}
		})
		powerLoad(t, s, random, func() {
			keys.Freeze()
			cutPower(t, s, disk, random, keys)
		})
		rotating.Wait()
		sqltest.Start(t, s)
		powerVerify(t, s)
		sqltest.SetWritable(t, s, true)
	}
}

// A kill can come too late to interrupt the statement. The test checks each outcome, and goes on until a start has had
// to complete the statement.
func TestStartCompletesEncryptionOfDictionary(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	for range 10 {
		if killEncryptionOfDictionary(t) {
			return
		}
	}
	t.Error("no start has completed and logged the statement")
}

// killEncryptionOfDictionary reports whether the start after the kill has logged the statement.
func killEncryptionOfDictionary(t *testing.T) (completed bool) {
	cfg := testConfig(t)
	cfg.KeyDir = t.TempDir()
	s := startServer(t, cfg)
	defer func() { noError(t, s.Kill()) }()
	ctx := sqltest.Context(t)
	sqltest.SetWritable(t, s, false)
	sqltest.ExecInBackground(t, s, "ALTER TABLESPACE mysql ENCRYPTION = 'Y'")
	noError(t, retry.Until(ctx, time.Millisecond, func() bool { // the earlier the kill, the more is left for the start
		begun, _ := innodb.Encrypted(cfg.dataPath("mysql.ibd"))
		return begun
	}))
	noError(t, s.Kill())
	logs, err := filepath.Glob(cfg.dataPath("binlog.[0-9]*"))
	noError(t, err)
	events, err := os.ReadFile(logs[len(logs)-1])
	noError(t, err)
	loggedBeforeKill := bytes.Contains(events, []byte("ALTER TABLESPACE"))

	noError(t, s.Start(ctx))
	if sqltest.Scan[string](t, s, "SELECT encryption FROM information_schema.innodb_tablespaces WHERE name = 'mysql'") != "Y" {
		t.Fatal("the data dictionary does not know that its pages are encrypted")
	}
	if loggedBeforeKill {
		return false
	}
	executed, err := s.ExecutedSet(ctx)
	noError(t, err)
	harmless, err := s.Binlog.FindHarmless(ctx, executed, queryevent.ChangesNothing)
	if err != nil || !harmless.Equal(executed) {
		t.Fatalf("of the GTIDs %q, %q are harmless: %v", executed, harmless, err)
	}
	return !executed.Empty()
}

// A recipient never gets the donor's master keys, although the cloned redo log has its rotations.
func TestCloneDuringRotations(t *testing.T) {
	testenv.OnlyLong(t)
	start := func() *Server {
		cfg := testConfig(t)
		cfg.KeyDir = t.TempDir()
		return startServer(t, cfg)
	}
	donor, other := start(), start()
	ctx := t.Context()
	writeSecrets(t, donor, "Y")
	sqltest.Exec(t, donor, "ALTER TABLESPACE mysql ENCRYPTION = 'Y'")
	noError(t, donor.Agents.AllowCopies(ctx, true), donor.Clones.PrepareDonor(ctx))
	at := Donor{Host: "127.0.0.1", Port: sqltest.ListenTCP(t, donor), Password: donor.Clones.Password()}
	fetched := make(chan error, 1)
	go func() { fetched <- other.Clones.Fetch(ctx, at) }()
	for len(fetched) == 0 {
		sqltest.Exec(t, donor, "ALTER INSTANCE ROTATE INNODB MASTER KEY")
	}
	noError(t, <-fetched, other.Kill(), other.Clones.Adopt(ctx, false))
	for range 2 { // the second start reads the headers that the first has written
		sqltest.Start(t, other)
		checkSecrets(t, other)
		noError(t, other.Shutdown(ctx))
	}
}

// EXCHANGE PARTITION swaps the files of two tables, but not their options.
func TestExchangedFilesAreFoundAndEncrypted(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	cfg := testConfig(t)
	cfg.KeyDir = t.TempDir()
	s := startServer(t, cfg)
	ctx, tables := sqltest.Context(t), sqladmin.Tablespaces{Client: s.Client}
	sqltest.SetWritable(t, s, true)
	const partitions = " PARTITION BY HASH (id) (PARTITION `x#p#é`, PARTITION y)"
	for _, statement := range []string{
		"CREATE DATABASE `d/é` ENCRYPTION 'Y'", "CREATE TABLE `d/é`.untouched (id INT)",
		"CREATE TABLE `d/é`.plain_parts (id INT) ENCRYPTION 'N'" + partitions, "CREATE TABLE `d/é`.`Gets#p#plain` (id INT)",
		"CREATE TABLE `d/é`.`gets.plain_part` (id INT)" + partitions, "CREATE TABLE `d/é`.plain (id INT) ENCRYPTION 'N'",
		"ALTER TABLE `d/é`.plain_parts EXCHANGE PARTITION y WITH TABLE `d/é`.`Gets#p#plain`",
		"ALTER TABLE `d/é`.`gets.plain_part` EXCHANGE PARTITION `x#p#é` WITH TABLE `d/é`.plain",
		"CREATE DATABASE " + sqladmin.ImportSchema, "CREATE TABLE " + sqladmin.ImportSchema + ".state (id INT)",
	} {
		sqltest.Exec(t, s, statement)
	}
	objects, err := tables.Plain(ctx)
	noError(t, err)
	list, err := tables.PlainTables(ctx, 10)
	if err != nil || objects.Tables != 4 || len(list) != 4 || len(objects.Schemas) > 0 {
		t.Fatalf("got %+v and %v, %v; want four tables", objects, list, err)
	}
	for _, plain := range list {
		noError(t, tables.EncryptTable(ctx, plain.Name, func(...uint32) {}))
	}
	files, err := filepath.Glob(cfg.dataPath("d@*/*.ibd"))
	if err != nil || len(files) != 7 {
		t.Fatalf("the files are %q: %v", files, err)
	}
	for _, path := range files {
		if encrypted, err := innodb.Encrypted(path); !encrypted {
			t.Errorf("%s is plain: %v", path, err)
		}
	}
}
