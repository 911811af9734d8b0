package mysqld

import (
	"bytes"
	"maps"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
	"github.com/phxsql/phxsql/internal/mysql/innodb"
	"github.com/phxsql/phxsql/internal/mysql/install"
)

func TestOnlyTestedSeriesAreErasable(t *testing.T) {
	for v, want := range map[install.Version]bool{
		{Major: 8, Minor: 4, Patch: 2, Flavor: "MySQL"}:               true,
		{Major: 9, Minor: 7, Patch: 40, Flavor: "MySQL"}:              true,
		{Major: 9, Minor: 5, Flavor: "MySQL"}:                         false,
		{Major: 26, Minor: 7, Flavor: "MySQL"}:                        false,
		{Major: 8, Minor: 4, Patch: 2, Flavor: install.FlavorPercona}: false,
	} {
		if isErasable(v) != want {
			t.Errorf("isErasable(%s) is not %v", v, want)
		}
	}
}

// erasureRig takes a server with plain text in its change buffer and its redo log through the
// guards of the erasure.
type erasureRig struct {
	*testing.T
	s *Server
}

// checkGuardedErasure ends with a running server whose old pages are erased.
func checkGuardedErasure(t *testing.T, s *Server) {
	r := erasureRig{t, s}
	r.failedStartGetsOldPagesBack() // first, because a start removes the spare files of the redo log
	r.badChecksumIsLeftAlone()
	r.untestedReleaseIsLeftAlone()
	r.secondShutdownWritesNothing()
}

// files returns the content of the system tablespace and of the redo log, by path.
func (r erasureRig) files() map[string]string {
	paths, err := filesIn(r.s.cfg.dataPath(redoDirName), "*")
	noError(r.T, err)
	all := map[string]string{}
	for _, path := range append(paths, r.system()) {
		content, err := os.ReadFile(path)
		noError(r.T, err)
		all[path] = string(content)
	}
	return all
}

func (r erasureRig) system() string { return r.s.cfg.dataPath("ibdata1") }

// readable counts secretValue in the system tablespace and in the redo log.
func (r erasureRig) readable() (system, redo int) {
	for path, content := range r.files() {
		if path == r.system() {
			system = strings.Count(content, secretValue)
		} else {
			redo += strings.Count(content, secretValue)
		}
	}
	return system, redo
}

// stop performs the steps of Shutdown up to the erasure, which it returns.
func (r erasureRig) stop() (erase func()) {
	ctx := sqltest.Context(r.T)
	sqltest.SetWritable(r.T, r.s, false)
	erase = r.s.Encryption.planErasure(ctx)
	if clean, err := r.s.terminate(ctx, r.s.current()); !clean {
		r.Fatalf("the shutdown was not normal: %v", err)
	}
	return erase
}

func (r erasureRig) requireNoWrites(erase func(), situation string) {
	r.Helper()
	before := r.files()
	erase()
	if !maps.Equal(r.files(), before) || exists(r.s.cfg.dataPath(oldPagesName)) {
		r.Fatalf("%s, the erasure has written", situation)
	}
}

func (r erasureRig) startAndRequireReport(want string) {
	r.Helper()
	ctx := sqltest.Context(r.T)
	noError(r.T, r.s.Start(ctx))
	plain, err := r.s.Encryption.plainPages(ctx)
	if err != nil || len(plain) != 1 || !strings.Contains(plain[0], want) || exists(r.s.cfg.dataPath(oldPagesName)) {
		r.Fatalf("the report is %q, want %q and no saved pages: %v", plain, want, err)
	}
}

func (r erasureRig) untestedReleaseIsLeftAlone() {
	r.s.Encryption.installed = func() install.Install {
		return install.Install{Version: install.Version{Major: 26, Minor: 7, Flavor: "MySQL"}}
	}
	r.requireNoWrites(r.stop(), "with an untested release")
	r.startAndRequireReport("not erased with MySQL 26.7.0; use MySQL 8.4 or 9.7")
	r.s.Encryption.installed = r.s.Install
}

func (r erasureRig) badChecksumIsLeftAlone() {
	erase := r.stop()
	intact := r.files()[r.system()]
	at := strings.LastIndex(intact, secretValue)
	write(r.T, r.system(), intact[:at]+"?"+intact[at+1:])
	r.requireNoWrites(erase, "with a bad checksum")
	write(r.T, r.system(), intact)
	r.startAndRequireReport("of ibdata1: " + innodb.ErrChecksum.Error())
}

func (r erasureRig) failedStartGetsOldPagesBack() {
	erase := r.stop()
	before := r.files()
	if system, redo := r.readable(); system == 0 || redo == 0 {
		r.Fatalf("before the erasure, %d values are readable in the change buffer and %d in the redo log", system, redo)
	}
	erase()
	saved, err := os.ReadFile(r.s.cfg.dataPath(oldPagesName))
	if system, redo := r.readable(); err != nil || system+redo > 0 || bytes.Contains(saved, []byte(secretValue)) {
		r.Fatalf("after the erasure, values are readable in %v: %v", filesWithSecret(r.T, r.s), err)
	}

	// The next start repairs a page whose first sector a power failure has left as it was.
	const pageSize, sector = 16384, 512
	old, erased := before[r.system()], r.files()[r.system()]
	at := strings.Index(old, secretValue) / pageSize * pageSize
	write(r.T, r.system(), erased[:at]+old[at:at+sector]+erased[at+sector:])
	noError(r.T, r.s.beforeStart(sqltest.Context(r.T)))
	if r.files()[r.system()] != erased[:at]+old[at:at+pageSize]+erased[at+pageSize:] {
		r.Fatal("a start must restore the torn page, and no other")
	}

	r.failToStart("--port=none") // mysqld exits before it opens any file
	if !maps.Equal(r.files(), before) {
		r.Fatal("a failed start has not restored the files")
	}
	erase()
	r.failToStart("--no-such-option") // mysqld exits after InnoDB has started and written
	if system, _ := r.readable(); system == 0 {
		r.Fatal("a start that has failed late has not restored the change buffer")
	}
	r.startAndRequireReport("mysqld did not start afterward")
}

func (r erasureRig) failToStart(option string) {
	r.s.cfg.Wrap = func(cmd *exec.Cmd) func() {
		cmd.Args = append(cmd.Args, option)
		return func() {}
	}
	if r.s.Start(sqltest.Context(r.T)) == nil {
		r.Fatalf("mysqld has started with %s", option)
	}
	r.s.cfg.Wrap = nil
	r.s.forgetCrashes()
}

func (r erasureRig) secondShutdownWritesNothing() {
	restartNormally(r.T, r.s)
	if system, redo := r.readable(); system+redo > 0 || exists(r.s.cfg.dataPath(oldPagesName)) {
		r.Fatalf("after a restart, the old pages are saved, or values are readable in %v", filesWithSecret(r.T, r.s))
	}
	r.requireNoWrites(r.stop(), "at the second shutdown")
	sqltest.Start(r.T, r.s)
}
