package mysqltest

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/mysql/install"
)

// Template selects a freshly initialized data directory, in which root@localhost has no password
// and gtid_executed is empty. The zero value is the default engine with default options.
type Template struct {
	// Engine is the MySQL installation to run. If it is zero, the default installation is found or
	// downloaded. Use Series to get an older release.
	Engine install.Install
	// Program is the path of a mysqld to run instead of Engine.
	Program string
	// InitArgs are passed at initialization and at every start, for example
	// --lower-case-table-names=1.
	InitArgs []string
}

// Copy copies the template to the given data directory, and initializes the template first if
// necessary. The copy has its own server UUID, but shares the template's certificates and RSA keys.
// The copy is not synced to disk.
func (tp Template) Copy(ctx context.Context, data string) error {
	source, err := tp.ensure(ctx)
	if err != nil {
		return fmt.Errorf("create data directory template: %w", err)
	}
	if err := copyTree(data, source); err != nil {
		return fmt.Errorf("copy data directory template: %w", err)
	}
	var id [16]byte
	_, _ = rand.Read(id[:]) // never fails
	auto := fmt.Sprintf("[auto]\nserver-uuid=%x-%x-%x-%x-%x\n", id[:4], id[4:6], id[6:8], id[8:10], id[10:])
	return os.WriteFile(filepath.Join(data, "auto.cnf"), []byte(auto), 0o640)
}

// Seed creates an initialized data directory for a mysqld.Server whose Config.Dir is dir. It is a
// fast substitute for Server.Initialize(ctx, false). It copies the template, and adds the file
// phxsql.json, by which package mysqld recognizes a data directory as its own.
func (tp Template) Seed(ctx context.Context, dir string) error {
	engine, err := tp.engine()
	if err != nil {
		return err
	}
	data := filepath.Join(dir, "data")
	if err := tp.Copy(ctx, data); err != nil {
		return err
	}
	marker := fmt.Sprintf(`{"format":1,"engine":%q,"created":%q}`+"\n", engine.Version, time.Now().UTC().Format(time.RFC3339))
	return os.WriteFile(filepath.Join(data, "phxsql.json"), []byte(marker), 0o640)
}

// SeedNode creates the data directory of a cluster member from the template. It omits the
// template's certificates and RSA keys, so that members share no keys, as in a real cluster. Shared
// keys would hide a bug that uses the wrong member's key.
func (tp Template) SeedNode(ctx context.Context, dir string) error {
	if err := tp.Seed(ctx, dir); err != nil {
		return err
	}
	data := filepath.Join(dir, "data")
	keys, err := fs.Glob(os.DirFS(data), "*.pem")
	for _, name := range keys {
		err = errors.Join(err, os.Remove(filepath.Join(data, name)))
	}
	return err
}

func (tp Template) engine() (install.Install, error) {
	if tp.Engine.Server != "" {
		return tp.Engine, nil
	}
	return ensureEngine()
}

// command returns a mysqld command that reads no option file. It passes --defaults-file=/dev/null
// rather than --no-defaults, which would also make mysqld ignore the variables saved by SET
// PERSIST.
func (tp Template) command(ctx context.Context, args ...string) (*exec.Cmd, error) {
	common := []string{"--defaults-file=/dev/null", "--loose-mysqlx=OFF", "--secure-file-priv=NULL"}
	if os.Geteuid() == 0 {
		common = append(common, "--user=root")
	}
	args = slices.Concat(common, args, tp.InitArgs)
	if tp.Program != "" {
		return exec.CommandContext(ctx, tp.Program, args...), nil
	}
	engine, err := tp.engine()
	if err != nil {
		return nil, err
	}
	if !engine.Version.AtLeast(8, 0) { // MySQL 5.7 crashes on some warnings if it cannot find its error message files
		args = append(args, "--lc-messages-dir="+filepath.Join(engine.Basedir, "share", "mysql"))
	}
	return engine.Command(ctx, "mysqld", args...), nil
}

func (tp Template) version(ctx context.Context) (string, error) {
	if tp.Program != "" {
		out, err := exec.CommandContext(ctx, tp.Program, "--version").Output()
		return string(out), err
	}
	engine, err := tp.engine()
	return engine.Version.String(), err
}

// initArgs are the mysqld options with which every template is initialized. They keep the redo log
// and the doublewrite files small; a server resizes these files at startup.
var initArgs = []string{"--initialize-insecure", "--loose-innodb-redo-log-capacity=8M", "--loose-innodb-doublewrite-pages=16"}

// ensure returns the template's directory, and initializes the directory if it does not exist. Only
// one process initializes it; other processes wait.
func (tp Template) ensure(ctx context.Context) (string, error) {
	version, err := tp.version(ctx)
	if err != nil {
		return "", err
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	key := sha256.Sum256(fmt.Appendf(nil, "%q %q %q", version, initArgs, tp.InitArgs))
	dir := filepath.Join(cache, "phxsql", "test-templates", hex.EncodeToString(key[:8]))
	unlock, err := lock(dir)
	if err != nil {
		return "", err
	}
	defer unlock()
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		return dir, err
	}
	return dir, tp.initialize(ctx, dir)
}

// lock excludes other goroutines and processes from creating dir, until unlock is called.
func lock(dir string) (unlock func(), err error) {
	if err := os.MkdirAll(filepath.Dir(dir), 0o755); err != nil {
		return nil, err
	}
	file, err := os.OpenFile(dir+".lock", os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(file.Fd()), unix.LOCK_EX); err != nil {
		return nil, errors.Join(fmt.Errorf("lock %s: %w", file.Name(), err), file.Close())
	}
	return func() { _ = file.Close() }, nil
}

// initialize creates the template under a temporary name and then renames it, so that the directory
// is either complete or absent.
func (tp Template) initialize(ctx context.Context, dir string) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	unfinished := dir + ".new"
	if err := os.RemoveAll(unfinished); err != nil {
		return err
	}
	cmd, err := tp.command(ctx, append([]string{"--datadir=" + unfinished}, initArgs...)...)
	if err != nil {
		return err
	}
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	p, err := spawn(cmd, nil)
	if err != nil {
		return err
	}
	<-p.exited
	if p.err != nil {
		return fmt.Errorf("run mysqld --initialize: %w\n%s", p.err, &out)
	}
	return os.Rename(unfinished, dir)
}

func copyTree(to, from string) error {
	return fs.WalkDir(os.DirFS(from), ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() {
			return os.MkdirAll(filepath.Join(to, name), 0o750)
		}
		// Skip the doublewrite files. A cleanly stopped server does not need them, and creates new
		// ones faster than it reads existing ones.
		if filepath.Ext(name) == ".dblwr" {
			return nil
		}
		return copySparse(filepath.Join(to, name), filepath.Join(from, name))
	})
}

// copySparse copies a file, leaving holes in place of blocks of zeros. Such blocks make up most of
// a new data directory.
func copySparse(to, from string) (err error) {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	info, err := in.Stat()
	if err != nil {
		return err
	}
	out, err := os.OpenFile(to, os.O_CREATE|os.O_EXCL|os.O_WRONLY, info.Mode())
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, out.Close()) }()
	var block, zeros [64 << 10]byte
	for offset := int64(0); offset < info.Size(); offset += int64(len(block)) {
		b := block[:min(int64(len(block)), info.Size()-offset)]
		if _, err := io.ReadFull(in, b); err != nil {
			return err
		}
		if bytes.Equal(b, zeros[:len(b)]) {
			continue
		}
		if _, err := out.WriteAt(b, offset); err != nil {
			return err
		}
	}
	return out.Truncate(info.Size())
}
