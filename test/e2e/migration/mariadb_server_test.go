package migration

import (
	"bytes"
	"cmp"
	"context"
	"database/sql"
	"net"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/php"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/harness/testtools"
	"github.com/phxsql/phxsql/internal/lab/netlab"
	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// mariaDBRelease is an unpacked MariaDB server.
type mariaDBRelease struct {
	root    string
	command func(ctx context.Context, args ...string) *exec.Cmd
}

// stableMariaDB unpacks the server of Debian 12, together with PHP and further packages.
func stableMariaDB(t *testing.T, packages ...string) (mariaDBRelease, php.Tree) {
	tree, err := php.Unpack(t.Context(), filepath.Join(t.TempDir(), "root"), append(packages, "mariadb-server-core", "liburing2", "libaio1")...)
	fixture.NoError(t, err)
	libraries, _ := filepath.Glob(tree.Root + "/usr/lib/*-linux-gnu") // php.Unpack has found this directory
	return mariaDBRelease{tree.Root, func(ctx context.Context, args ...string) *exec.Cmd {
		cmd := exec.CommandContext(ctx, tree.Root+"/usr/sbin/mariadbd", args...)
		cmd.Env = append(os.Environ(), "LD_LIBRARY_PATH="+libraries[0])
		return cmd
	}}, tree
}

// unstableMariaDB fetches the server of Debian unstable into the user's cache directory.
func unstableMariaDB(t *testing.T) mariaDBRelease {
	tool, err := testtools.EnsureTool(t.Context(), "mariadb", install.Options{PrivateOnly: true})
	fixture.NoError(t, err)
	tool.Path = tool.Root + "/usr/sbin/mariadbd"
	return mariaDBRelease{tool.Root, tool.Command}
}

// mariaDBServer is a running server with the accounts authorUser and moverUser.
type mariaDBServer struct {
	addr string
	db   *sql.DB // connects as authorUser, who has all privileges
	kill func()
}

// start initializes and starts a server that listens only on the loopback interface.
func (r mariaDBRelease) start(t *testing.T, options ...string) *mariaDBServer {
	dir := fixture.TempDir(t)
	ports, err := netlab.FreePorts(netlab.Loopback(), 1)
	fixture.NoError(t, err)
	me, err := user.Current()
	fixture.NoError(t, err)
	port := strconv.Itoa(ports[0])
	args := []string{"--no-defaults", "--basedir=" + r.root + "/usr", "--datadir=" + dir, "--tmpdir=" + dir, "--user=" + me.Username,
		"--innodb-log-file-size=16M", "--innodb-buffer-pool-size=32M", "--innodb-use-native-aio=OFF", "--skip-name-resolve", "--skip-ssl"}

	script := []byte("CREATE DATABASE mysql;\nUSE mysql;\nSET @auth_root_socket = 'root';\n")
	for _, name := range []string{"system_tables", "performance_tables", "system_tables_data"} {
		files, _ := filepath.Glob(r.root + "/usr/share/m*/m*_" + name + ".sql") // the pattern is valid
		if len(files) != 1 {
			t.Fatalf("the scripts for %s are %v", name, files)
		}
		text, err := os.ReadFile(files[0])
		fixture.NoError(t, err)
		script = append(script, text...)
	}
	script = append(script, "FLUSH PRIVILEGES;\n"+
		"GRANT ALL ON *.* TO "+authorUser+" IDENTIFIED BY '"+sourcePassword+"' WITH GRANT OPTION;\n"+
		"GRANT SELECT, PROCESS, SHOW VIEW, TRIGGER, EVENT, CREATE TEMPORARY TABLES ON *.* TO "+moverUser+" IDENTIFIED BY '"+sourcePassword+"';\n"...)
	bootstrap := r.command(t.Context(), append(args, "--bootstrap")...)
	bootstrap.Stdin = bytes.NewReader(script)
	if out, err := bootstrap.CombinedOutput(); err != nil {
		t.Fatalf("initialize MariaDB: %v: %s", err, out)
	}

	cmd := r.command(t.Context(), slices.Concat(args, options,
		[]string{"--bind-address=" + netlab.Loopback(), "--port=" + port, "--socket=" + dir + "/s.sock", "--log-error=" + dir + "/error.log"})...)
	cmd.SysProcAttr = cmp.Or(cmd.SysProcAttr, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL})
	fixture.NoError(t, cmd.Start())
	s := &mariaDBServer{addr: net.JoinHostPort(netlab.Loopback(), port), kill: sync.OnceFunc(func() { cmd.Process.Kill(); cmd.Wait() })}
	t.Cleanup(s.kill)
	s.db = fixture.OpenAs(t, s.addr, authorUser, sourcePassword)
	testenv.EventuallyNil(t, "MariaDB", func() error { return s.db.PingContext(t.Context()) })
	return s
}
