package main

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/members/membership"
	"github.com/phxsql/phxsql/internal/consensus/replica"
	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/paxos"
	"github.com/phxsql/phxsql/vfs"
	"github.com/phxsql/phxsql/wal"
)

// 'config check' must reject a misspelled key in engine.options. Otherwise a rolling restart would
// stop the node, and mysqld would then fail to start. The test also checks that the command does
// not report the ports of a running node as being in use.
func TestConfigCheckValidatesOptionsWithMysqld(t *testing.T) {
	mysqltest.Engine(t)
	dir := t.TempDir()
	if code, _, errOut := phxsql(t, "", "secret", "create", filepath.Join(dir, "s")); code != 0 {
		t.Fatal(errOut)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close() //nolint:errcheck // only the test uses this listener
	file := filepath.Join(dir, "node.toml")
	write := func(options string) {
		t.Helper()
		text := fmt.Sprintf("[node]\nid = 1\ndata_dir = \"data\"\n[cluster]\nsecret_file = \"s\"\n"+
			"[listen]\nrw = %q\nro = \"127.0.0.1:0\"\npeer = \"127.0.0.1:0\"\nadmin = \"127.0.0.1:0\"\n[engine.options]\n%s\n",
			l.Addr(), options)
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write(`slow_query_logfile = "slow.log"`)
	code, _, errOut := phxsql(t, "", "config", "check", file)
	if code != exitUsage || !strings.Contains(errOut, "unknown variable 'slow_query_logfile=slow.log'") || !strings.Contains(errOut, "listen.rw") {
		t.Errorf("exit %d: %s", code, errOut)
	}
	write(`sql_mode = ""`)
	if err := os.MkdirAll(filepath.Join(dir, "data", "mysqld"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := datadir.Mark(filepath.Join(dir, "data"), 1); err != nil {
		t.Fatal(err)
	}
	lock, err := os.Create(filepath.Join(dir, "data", "mysqld", "lock"))
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Close() //nolint:errcheck // nothing is written
	if err := unix.Flock(int(lock.Fd()), unix.LOCK_EX); err != nil {
		t.Fatal(err)
	}
	if code, out, errOut := phxsql(t, "", "config", "check", file); code != 0 || !strings.HasSuffix(out, "node.toml: OK\n") {
		t.Errorf("while the node is running: exit %d: %s", code, errOut)
	}
}

func TestConfigCheckRejectsInvalidEnvironmentVariables(t *testing.T) {
	mysqltest.Engine(t)
	t.Chdir(t.TempDir())
	if code, _, errOut := phxsql(t, "", "secret", "create", "secret"); code != 0 {
		t.Fatal(errOut)
	}
	for name, text := range map[string]string{"password": "\ufeffFirst-12345 \r\n", "short": "abc\n", "blank": strings.Repeat(" ", 40)} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	setenv := func(t *testing.T, variables string) {
		for variable := range strings.FieldsSeq(variables) {
			name, value, _ := strings.Cut(variable, "=")
			t.Setenv("PHXSQL_"+name, value)
		}
	}
	setenv(t, `NODE_DATA_DIR=data CLUSTER_SECRET_FILE=secret BOOTSTRAP_PASSWORD_FILE=password BOOTSTRAP_MEMBERS=db1,db2,db3 ADVERTISE_HOST=db1
		LISTEN_RW=127.0.0.1:0 LISTEN_RO=127.0.0.1:0 LISTEN_PEER=127.0.0.1:0 LISTEN_ADMIN=127.0.0.1:0 SERVICE_HOST=10.0.0.1 READ_PORT=tcp://10.0.0.1:3306`)
	if code, _, errOut := phxsql(t, "", "config", "check", ""); code != 0 {
		t.Fatal(errOut)
	}
	t.Run("restart", func(t *testing.T) {
		setenv(t, "BAKUP_TARGET=/b BOOTSTRAP_PASSWORD_FILE=deleted")
		if code, out, errOut := phxsql(t, "", "config", "check", "--running", ""); code != 0 || !strings.HasPrefix(out, "warning: PHXSQL_BAKUP_TARGET") {
			t.Errorf("exit %d: %s%s", code, out, errOut)
		}
	})
	t.Setenv("PHXSQL_ENGINE_BASEDIR", "missing") // an invalid basedir avoids running mysqld for every test case
	for variables, want := range map[string]string{
		"BAKUP_TARGET=/b":                                        "did you mean PHXSQL_BACKUP_TARGET?",
		"DATA_DIR=/d":                                            "did you mean PHXSQL_NODE_DATA_DIR?",
		"LOGGING=debug":                                          "PHXSQL_LOGGING: this variable has no effect",
		"ADVERTISE_HOST=db4":                                     "bootstrap.members: does not contain",
		"BOOTSTRAP_PASSWORD_FILE=missing":                        "bootstrap.password_file: read password",
		"BOOTSTRAP_PASSWORD_FILE=short":                          "bootstrap.password_file: the password has 3 characters",
		"ENGINE_OPTIONS_PLUGIN_INNODB_FORCE_RECOVERY=1":          "write innodb_force_recovery",
		"ENGINE_OPTIONS_LOOSE_PROXY_PROTOCOL_NETWORKS=*":         "proxy.trusted_proxies",
		"ENGINE_OPTIONS_DEFAULT_TIME_ZONE=Europe/Zurrich":        "no such time zone",
		"BOOTSTRAP_USER=root":                                    "bootstrap.user",
		"BOOTSTRAP_RESTORE_CLUSTER=c":                            "no effect without bootstrap.restore_from",
		"BOOTSTRAP_MEMBERS= NODE_ID=1":                           "no effect without bootstrap.members",
		"NODE_ID=1 BOOTSTRAP_MEMBERS=":                           "advertise.host: has no effect",
		"ENGINE_BUFFER_POOL_SIZE=100TiB":                         "engine.buffer_pool_size",
		"NODE_DATA_DIR=.":                                        "not empty",
		"CLUSTER_SECRET_FILE=blank":                              "cluster.secret_file",
		"BACKUP_CREDENTIALS_FILE=missing":                        "backup.credentials_file",
		"PROXY_TLS_CERT=short PROXY_TLS_KEY=short":               "proxy.tls_cert",
		"ENGINE_OPTIONS_SSL_CA=missing":                          "proxy.tls_client_ca",
		"PROXY_TLS_CLIENT_CA=a ENGINE_OPTIONS_SSL_CRLPATH=b":     "needs TLS passthrough, which was removed",
		"BOOTSTRAP_RESTORE_FROM=/b BOOTSTRAP_RESTORE_KEY_FILE=k": "bootstrap.restore_key_file",
	} {
		t.Run(variables, func(t *testing.T) {
			setenv(t, variables)
			if code, _, errOut := phxsql(t, "", "config", "check", ""); code != exitUsage || !strings.Contains(errOut, want) {
				t.Errorf("exit %d, want %q: %s", code, want, errOut)
			}
		})
	}
}

// A node refuses to start if its peer address does not match the one recorded in its data directory
// (see membership.Bind). 'config check' must refuse exactly the same addresses.
func TestConfigCheckAndNodeStartupAgreeOnValidPeerAddresses(t *testing.T) {
	var c config.Config
	c.Node.ID, c.Node.DataDir = 1, t.TempDir()
	l, err := wal.Open(wal.Options{FS: vfs.OS{}, Dir: datadir.LogDir(c.Node.DataDir)})
	if err != nil {
		t.Fatal(err)
	}
	ms := paxos.Members{Cluster: "X", List: []paxos.Member{
		{ID: 1, Role: paxos.Voter, Log: l.Identity(), Addr: "db1:3308"}, {ID: 2, Role: paxos.Voter, Addr: "db2:3308"},
	}}
	if err := errors.Join(replica.Install(l, datadir.LogGroup, 1, ms), l.Close()); err != nil {
		t.Fatal(err)
	}
	for peer, refused := range map[string]bool{"alias1:3308": false, "db1:3308": false, "alias1:4308": true, "copy1:3308": true} {
		if err := (membership.Binding{Peer: "alias1:3308"}).Write(c.Node.DataDir); err != nil {
			t.Fatal(err)
		}
		c.Advertise.Peer = peer
		faults := checkBinding(t.Context(), c)
		if _, err := membership.Bind(c.Node.DataDir, ms, 1, peer, false); (len(faults) > 0) != refused || (err != nil) != refused {
			t.Errorf("at %s: the check finds %v, and the node %v; want refused = %v", peer, faults, err, refused)
		}
	}
	for peer, refused := range map[string]bool{"127.0.0.1:3308": false, "203.0.113.7:3308": true} {
		if err := (membership.Binding{Peer: peer, Machine: "the original"}).Write(c.Node.DataDir); err != nil {
			t.Fatal(err)
		}
		c.Advertise.Peer = peer
		if faults := checkBinding(t.Context(), c); (len(faults) > 0) != refused {
			t.Errorf("on another machine, at %s: the check finds %v", peer, faults)
		}
	}
}
