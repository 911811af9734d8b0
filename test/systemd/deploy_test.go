package systemd

import (
	"bufio"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"maps"
	"net/netip"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	_ "github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/install"
)

var previous = flag.String("previous", "", "the program of the release to upgrade from; see 'make test-deploy'")

const password = "a password with spaces"

// site is four hosts with Debian 12 and 13, without MySQL or PhxSQL, and an operator's machine. The
// operator logs in as the user ops, who has sudo.
type site struct {
	hosts     []*machine
	operator  *machine
	virtualIP string
}

// newSite offers the program of the previous release as /media/previous.
func newSite(t *testing.T) *site {
	t.Helper()
	if *deb == "" || *previous == "" {
		testenv.RunBy(t, "test-deploy")
	}
	engine := defaultBuild(t)
	m := boot(t, []string{debian13, debian12, debian13, debian12, debian12}, "--bind-ro="+*deb+":/media/"+filepath.Base(*deb),
		"--bind-ro="+*previous+":/media/previous", "--bind-ro="+engine+":/media/download", "--bind="+mysqltest.Dir(t)+":/mnt/backup")
	return prepareSite(t, m)
}

// defaultBuild returns the directory of the MySQL that deploy installs by default.
func defaultBuild(t *testing.T) string {
	t.Helper()
	in, err := install.EnsureDownload(t.Context(), install.Options{})
	if err != nil {
		t.Fatal(err)
	}
	return install.TreeOf(in.Basedir)
}

// prepareSite makes the last machine the operator's.
func prepareSite(t *testing.T, m []*machine) *site {
	t.Helper()
	s := &site{hosts: m[:len(m)-1], operator: m[len(m)-1]}
	address := netip.MustParseAddr(m[0].clientAddr).As4()
	address[3] = 100
	s.virtualIP = netip.AddrFrom4(address).String()
	// The operator's machine has no route to a mirror either, so it gets an earlier download.
	s.operator.run(t, "dpkg-deb -x /media/*.deb /; mkdir -p .cache/phxsql; ln -s /media/download .cache/phxsql/engine; "+
		"echo 'User ops' >>.ssh/config; echo '"+password+"' >password")
	s.operator.run(t, `printf 'Ciphers aes128-gcm@openssh.com\nKexAlgorithms curve25519-sha256\n' >>.ssh/config`) // saves CPU time
	key := s.operator.run(t, "cat .ssh/id_ed25519.pub")
	for _, h := range s.hosts {
		h.run(t, "useradd -m -s /bin/bash ops; mkdir ~ops/.ssh; echo '"+key+"' >~ops/.ssh/authorized_keys; "+
			"echo 'ops ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/ops; printf 'printf noise\\n' >~ops/.bashrc")
	}
	return s
}

// variable matches the parts of a progress line that differ between hosts and runs.
var variable = regexp.MustCompile(`^\[\S+\]|db\d|[\d.]+|\(.*\)|[A-Z2-7]{16}|in /\S+|, lag.*`)

// interrupt runs a command, and kills it at the first line of a kind that it has not printed before.
// It repeats that until the command completes, and returns the output of the last run.
func (s *site) interrupt(t *testing.T, command string) string {
	t.Helper()
	seen := map[string]bool{}
	for kills := 0; ; kills++ {
		ctx, cancel := context.WithTimeout(t.Context(), commandTimeout)
		cmd := s.operator.command(ctx, "exec "+command+" 2>&1")
		pipe, err := cmd.StdoutPipe()
		if err == nil {
			err = cmd.Start()
		}
		if err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		killed := false
		paragraph := 0 // the checks, the summary, the steps, and the status
		for lines := bufio.NewScanner(pipe); !killed && lines.Scan(); {
			fmt.Fprintln(&out, lines.Text())
			kind := variable.ReplaceAllString(lines.Text(), "")
			if lines.Text() == "" {
				paragraph++
			}
			if strings.HasPrefix(kind, "error") {
				paragraph = 3
			}
			if killed = (paragraph == 0 || paragraph == 2) && kind != "" && !seen[kind]; killed {
				seen[kind] = true
				_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
				t.Logf("killed after: %s", lines.Text())
			}
		}
		err = cmd.Wait()
		cancel()
		if killed {
			continue
		}
		if err != nil {
			t.Fatalf("%s, after %d interruptions: %v\n%s", command, kills, err, &out)
		}
		t.Logf("%s, after %d interruptions:\n%s", command, kills, &out)
		return out.String()
	}
}

// write inserts rows through the virtual IP, and logs each request that fails. The returned function
// stops that, and checks that all acknowledged rows exist. It can be called again.
func (s *site) write(t *testing.T) (verify func()) {
	t.Helper()
	db, err := sql.Open("mysql", "app:"+password+"@tcp("+s.virtualIP+")/?timeout=1s&readTimeout=5s")
	if err != nil {
		t.Fatal(err)
	}
	for _, statement := range []string{"CREATE DATABASE shop", "CREATE TABLE shop.t (id INT PRIMARY KEY)"} {
		if _, err := db.ExecContext(t.Context(), statement); err != nil {
			t.Fatal(err)
		}
	}
	ctx, stop := context.WithCancel(t.Context())
	var writer sync.WaitGroup
	acknowledged := map[int]bool{}
	failed := 0
	writer.Go(func() {
		pace := time.Tick(50 * time.Millisecond)
		for id := 1; ctx.Err() == nil; id++ {
			if _, err := db.ExecContext(t.Context(), fmt.Sprint("INSERT INTO shop.t VALUES (", id, ")")); err == nil {
				acknowledged[id] = true
			} else {
				failed++
				t.Logf("request %d failed: %v", id, err)
			}
			<-pace
		}
	})
	t.Cleanup(func() { db.Close() })
	t.Cleanup(writer.Wait)
	return func() {
		stop()
		writer.Wait()
		db.SetMaxIdleConns(0)
		total, missing := len(acknowledged), maps.Clone(acknowledged)
		rows, err := db.QueryContext(t.Context(), "SELECT id FROM shop.t")
		if err != nil {
			t.Fatal(err)
		}
		defer rows.Close()
		committed := 0
		for id := 0; rows.Next() && rows.Scan(&id) == nil; {
			delete(missing, id)
			if !acknowledged[id] {
				committed++
			}
		}
		t.Logf("%d of %d acknowledged rows are missing; %d requests failed, of which %d had committed", len(missing), total, failed, committed)
		if rows.Err() != nil || total == 0 || len(missing) > 0 {
			t.Errorf("missing: %v; %v", missing, rows.Err())
		}
	}
}

// query returns a command for the operator's machine that runs a statement on the master.
func (*site) query(address, statement string) string {
	return fmt.Sprintf("MYSQL_PWD='%s' phxsql engine exec -- mysql -h %s -u app -Nse '%s'", password, address, statement)
}

// processes identifies the running nodes and their servers.
func (s *site) processes(t *testing.T) (ids string) {
	t.Helper()
	for _, m := range s.status(t).Members {
		ids += fmt.Sprintln(m.Boot, m.Engine.PID)
	}
	return ids
}

func (s *site) status(t *testing.T) (st api.Status) {
	t.Helper()
	out, err := s.operator.try("phxsql status -o json")
	if err := errors.Join(err, json.Unmarshal([]byte(out), &st)); err != nil {
		t.Fatal(err)
	}
	return st
}

// expectMembers checks the names and roles in the status on the operator's machine.
func (s *site) expectMembers(t *testing.T, want string) {
	t.Helper()
	s.operator.await(t, "phxsql status --exit-code")
	if got := s.operator.run(t, `phxsql status | sed -nE 's/^([0-9]+) +(\S+) +(voter|witness|learner) .*/\1 \2 \3,/p' | xargs`); got != want {
		t.Fatalf("the members are %q, want %q", got, want)
	}
}

// expectBlank checks that a machine has nothing of PhxSQL.
func (m *machine) expectBlank(t *testing.T) {
	t.Helper()
	if left := m.run(t, "getent passwd phxsql || true; find /etc /usr /var /srv /run/systemd/system -name '*phxsql*'"); left != "" {
		t.Errorf("%s has:\n%s", m.name, left)
	}
}

func TestDeployRefusesBeforeItChangesAHost(t *testing.T) {
	s := newSite(t)
	const deploy = "phxsql deploy db1 db2 db3 --buffer-pool 32MiB"
	s.operator.refuse(t, `printf 'User ops\nStrictHostKeyChecking yes\n' >strict; `+deploy+" --ssh-config strict", "Host key verification failed")
	s.operator.refuse(t, "phxsql deploy db1 db2", "needs three voters")
	s.operator.refuse(t, "phxsql deploy db1 db2 "+s.hosts[0].clientAddr, "the same machine")
	s.operator.refuse(t, "phxsql deploy db1 db2 db3=nowhere", "db1: it cannot connect to nowhere:3306")
	s.operator.refuse(t, "phxsql deploy db1=db2 db2=db1 db3 --buffer-pool 32MiB", "leads to another machine")
	s.operator.refuse(t, "phxsql deploy db1 db2 db3 --buffer-pool 4000GiB", "of memory")
	s.operator.refuse(t, deploy+" --data-dir /etc", "/etc")
	s.operator.refuse(t, deploy+" --data-dir /dev/db", "free, but the node needs")
	s.operator.refuse(t, deploy+" --set listen.ro=:22", "port 22 is in use by")
	s.operator.refuse(t, deploy+" --virtual-ip 192.0.2.1", "192.0.2.1")
	s.operator.refuse(t, deploy+" --backup-target /mnt/none --key-file key", "is not a directory")
	s.operator.refuse(t, deploy+" --backup-target /srv --key-file key", "does not share /srv")
	s.operator.refuse(t, deploy+" --virtual-ip "+s.hosts[3].clientAddr, "already has the virtual IP")
	s.operator.refuse(t, deploy+" --series 8.4", "micromamba")
	s.operator.refuse(t, "echo '<html>' >page.tar; "+deploy+" --tarball page.tar", "not a complete tar archive")
	s.operator.refuse(t, `mkdir -p m/bin; printf '\0libaio.so.1\0' >m/bin/mysqld; tar -cf m.tar m; `+deploy+" --tarball m.tar", "needs the library libaio")
	s.hosts[0].run(t, "mkdir -m 777 /home/sort") // only the sandbox hides it
	s.operator.refuse(t, deploy+" --set engine.options.tmpdir=/home/sort", "db1: engine.options.tmpdir: the service cannot use")
	s.hosts[2].run(t, `printf '[Service]\nExecStart=/bin/true\n[Install]\nWantedBy=multi-user.target\n' >/etc/systemd/system/mysql.service; `+
		"systemctl enable mysql")
	s.operator.refuse(t, deploy, "db3: the service mysql starts at boot")
	s.hosts[2].run(t, "systemctl disable mysql; echo 'ops ALL=(ALL) ALL' >/etc/sudoers.d/ops; echo 'ops:a\\b c' | chpasswd")
	s.hosts[2].run(t, "echo 'Defaults timestamp_timeout=0' >/etc/sudoers.d/hardened")
	s.operator.refuse(t, deploy, "db3: sudo requires a password")
	onTerminal := `(until grep -qs Password screen; do sleep 0.1; done; echo 'a\b c'; until grep -q 'healthy\|error' screen; do sleep 0.1; done) | ` +
		"script -qefc '" + deploy + " --witness db3 --set db3:engine.buffer_pool_size=4000GiB --dry-run' screen"
	if out := s.operator.run(t, onTerminal); !strings.Contains(out, "create the cluster") {
		t.Errorf("the dry run prints no plan")
	}
	s.operator.run(t, "[ ! -e key ]")
	for _, h := range s.hosts {
		h.expectBlank(t)
	}
}

func TestDeployUsesANewDiskAndAcceptsACorrectedOption(t *testing.T) {
	s := newSite(t)
	const deploy = "phxsql deploy db1 db2 db3 --buffer-pool 32MiB"
	s.hosts[1].run(t, "mkdir -p /var/lib/phxsql/lost+found; echo 'Defaults requiretty' >/etc/sudoers.d/tty")
	s.operator.refuse(t, deploy, "requiretty")
	s.hosts[1].run(t, "rm /etc/sudoers.d/tty")
	s.operator.refuse(t, deploy+" --set engine.options.no_such_option=1", "no_such_option")
	_, generated, _ := strings.Cut(s.operator.run(t, deploy), "shown only once: ")
	s.expectMembers(t, "1 db1 voter, 2 db2 voter, 3 db3 voter,")
	s.operator.run(t, "MYSQL_PWD="+generated+" phxsql engine exec -- mysql -h db3 -u app -e 'CREATE DATABASE shop'")
	s.operator.run(t, "phxsql switchover --to node2; phxsql status | grep 'master db2'")
}

func TestDeployCreatesAndChangesAClusterDespiteInterruptions(t *testing.T) {
	s := newSite(t)
	s.operator.run(t, "for h in db1 db2 db3 db4; do openssl req -x509 -newkey ed25519 -nodes -subj /CN=$h -keyout $h.key -out $h.pem; done 2>/dev/null")
	options := " --buffer-pool 32MiB --tls-cert {host}.pem --tls-key {host}.key"
	out := s.interrupt(t, "phxsql deploy db1 db2 db3 --witness db3 --password-file password --virtual-ip "+s.virtualIP+options+
		" --backup-target /mnt/backup --key-file backup.key --set engine.options.lower_case_table_names=1 --set node.log_dir=/srv/log")
	if !strings.Contains(out, "mysql -h "+s.virtualIP+" -P 3306 -u app") {
		t.Errorf("the output does not say how to connect")
	}
	s.expectMembers(t, "1 db1 voter, 2 db2 voter, 3 db3 witness,")
	verify := s.write(t)
	s.operator.await(t, "phxsql backup check --from /mnt/backup --key-file backup.key")
	s.operator.run(t, "timeout 2 phxsql console >link || true; grep http link")

	s.operator.refuse(t, "phxsql deploy db1 db2 db3 --data-dir /srv/data", "cannot be changed")
	s.interrupt(t, "phxsql deploy db1 db2 db3 --set engine.options.tmpdir=/var/tmp")
	s.operator.run(t, s.query("db1", "SELECT @@tmpdir")+" | grep -x /var/tmp")
	s.operator.refuse(t, "phxsql deploy db1 db4", "give this host its own with --tls-cert")
	s.operator.run(t, "phxsql deploy db1 db4 --learner db4"+options)
	s.expectMembers(t, "1 db1 voter, 2 db2 voter, 3 db3 witness, 4 db4 learner,")
	s.hosts[3].run(t, "grep lower_case_table_names /etc/phxsql/node.toml; ls /srv/log/*/")
	s.operator.run(t, "phxsql member remove db4")
	s.operator.refuse(t, "phxsql deploy db1 db4"+options, "db4: it has the data of node 4")
	s.interrupt(t, "phxsql deploy db4 --uninstall --delete-data db4")
	s.hosts[3].expectBlank(t)

	// A repaired host replaces its own member. The ID 4 is no longer free.
	s.hosts[1].run(t, "systemctl stop phxsql; rm -r /var/lib/phxsql/{*,.cache} /srv/log/*; systemctl start phxsql || true")
	s.operator.refuse(t, "phxsql deploy db1 db2 db3"+options, "add --replace db2")
	s.interrupt(t, "phxsql deploy db1 db2 db3 --replace db2"+options)
	s.expectMembers(t, "1 db1 voter, 3 db3 witness, 5 db2 voter,")
	verify()
}

func TestDeployReplacesAHostAndUpgradesAnEarlierRelease(t *testing.T) {
	s := newSite(t)

	for _, h := range s.hosts[:3] {
		h.run(t, "cp /media/previous /usr/local/bin/phxsql; tar -C /media -cf mysql.tar download; echo "+strings.Repeat("s", 64)+" >secret; "+
			"/usr/local/bin/phxsql setup --members db1,db2,db3 --buffer-pool 32MiB --tarball mysql.tar --secret-file secret; rm mysql.tar")
	}
	s.hosts[0].run(t, "PATH+=:/usr/local/bin; echo '"+password+"' | phxsql init --members db1,db2,db3 --password-stdin; "+
		"phxsql config set proxy.virtual_ip "+s.virtualIP)
	s.hosts[0].await(t, "/usr/local/bin/phxsql status | grep 'virtual IP: .* on db'")
	verify := s.write(t)
	s.hosts[0].destroy(t)
	s.operator.refuse(t, "phxsql deploy db2 db3 --upgrade", "the host of db1 is not listed")
	s.interrupt(t, "phxsql deploy db2 db3 db4 --replace db1 --buffer-pool 32MiB --package /media/*.deb")
	s.expectMembers(t, "2 db2 voter, 3 db3 voter, 4 db4 voter,")
	s.interrupt(t, "phxsql deploy db2 db3 db4 --upgrade --set proxy.tls_legacy_ciphers=true")
	s.operator.run(t, "phxsql config show proxy.tls_legacy_ciphers | grep 'true .* file'")
	s.operator.run(t, `phxsql status | grep -F "PhxSQL version: $(phxsql version | cut -d' ' -f2) on db2, db3, db4"`)
	s.hosts[3].run(t, "dpkg --verify phxsql")
	verify()
	s.operator.run(t, "phxsql deploy db2 db3 db4 --uninstall --delete-data db2,db3,db4")
	s.hosts[3].expectBlank(t)
}
