// Package systemd installs the deb package in systemd-nspawn containers. In those containers, it
// runs the commands from the manual's installation, virtual IP, membership and upgrade pages. See
// 'make test-systemd'.
package systemd

import (
	"cmp"
	"flag"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/install"
)

var deb = flag.String("deb", "", "the package to install; see 'make test-systemd'")

// blocks returns the shell code blocks in a section of the manual, such as
// "operate/membership.md#Add a machine". It adds --buffer-pool 32MiB to each 'phxsql setup'
// command, because all nodes share one host.
func blocks(t *testing.T, section string) []string {
	t.Helper()
	page, heading, _ := strings.Cut(section, "#")
	var list []string
	for _, block := range testenv.BlocksUnder(t, "../../docs/"+page, heading, "sh") {
		block = strings.TrimSuffix(block, "\n") // callers append options to the last command
		list = append(list, strings.ReplaceAll(block, "phxsql setup", "phxsql setup --buffer-pool 32MiB"))
	}
	return list
}

// cluster is the state that the steps of the test share. The machine db1 stays a member throughout.
type cluster struct {
	db1, db2, db3, db4 *machine
	later              install.Version // the MySQL series after 8.4
	password           string
}

func TestDocumentedProceduresWorkUnderSystemd(t *testing.T) {
	if *deb == "" {
		testenv.RunBy(t, "test-systemd")
	}
	old, later := mysqltest.Series(t, "8.4"), mysqltest.Engine(t)
	if !later.Private() {
		later = mysqltest.Series(t, "9.6")
	}
	m := boot(t, slices.Repeat([]string{debian12}, 4), "--bind-ro="+*deb+":/root/"+filepath.Base(*deb),
		"--bind="+mysqltest.Dir(t)+":/mnt/backup",
		"--bind-ro="+old.Basedir+":/opt/engine-8.4", "--bind-ro="+cmp.Or(later.Root, later.Basedir)+":/opt/engine-"+later.Version.Series())
	c := &cluster{db1: m[0], db2: m[1], db3: m[2], db4: m[3], later: later.Version}
	for _, step := range []struct {
		name string
		run  func(*testing.T)
	}{
		{"install", c.install},
		{"repeat setup", c.repeatSetup},
		{"virtual IP", c.virtualIP},
		{"stop on SIGHUP", c.hangUp},
		{"reopen a moved log", c.moveLog},
		{"keep the series", c.keepSeries},
		{"add and remove a machine", c.addAndRemove},
		{"upgrade the series", c.upgradeSeries},
		{"replace with setup", c.replaceWithSetup},
		{"replace with join", c.replaceWithJoin},
		{"restore", c.restore},
	} {
		if !t.Run(step.name, step.run) {
			return
		}
	}
}

const (
	downloads = "/var/lib/phxsql/.cache/phxsql"
	mainPID   = "systemctl show --property MainPID --value phxsql"
	mysqldPID = "$(cat /var/lib/phxsql/mysqld/mysqld.pid)"
	loseDisk  = "systemctl stop phxsql; find /var/lib/phxsql -mindepth 1 -maxdepth 1 ! -name .cache -exec rm -r {} +"
)

// download makes a MySQL series available on the machines. It replaces 'phxsql engine fetch',
// because the machines have no access to the Internet.
func download(t *testing.T, series string, machines ...*machine) {
	t.Helper()
	for _, m := range machines {
		m.run(t, "runuser -u phxsql -- sh -c 'mkdir -p "+downloads+" && ln -s /opt/engine-"+series+" "+downloads+"'")
	}
}

// sql runs statements on a machine, using the login command from the manual's installation page.
func (c *cluster) sql(t *testing.T, m *machine, statements string) string {
	t.Helper()
	return m.run(t, c.sqlCommand(t, statements)+" 2> >(grep -v Warning)")
}

// sqlCommand returns the manual's login command, extended to run the statements.
func (c *cluster) sqlCommand(t *testing.T, statements string) string {
	t.Helper()
	connect := blocks(t, "deploy/installation.md#4. Connect")[1]
	return fmt.Sprintf("%s'%s' -Nse '%s'", connect, c.password, statements)
}

// healthy waits until n members are healthy voters that run the given MySQL series, and then checks
// the data.
func (c *cluster) healthy(t *testing.T, n int, series string) {
	t.Helper()
	c.db1.await(t, fmt.Sprintf("phxsql status --exit-code | tee status && [ $(grep -c ' voter .* %s\\.' status) = %d ]", series, n))
	if got := c.sql(t, c.db1, "SELECT id FROM shop.t"); got != "7" {
		t.Fatalf("the table has %q", got)
	}
}

func (c *cluster) install(t *testing.T) {
	for _, m := range []*machine{c.db1, c.db2, c.db3, c.db4} {
		m.run(t, blocks(t, "deploy/installation.md#1. Install the package")[0])
	}
	// 'phxsql setup' needs micromamba to download MySQL 8.4. The machine lacks micromamba, so the
	// command must fail and print how to install micromamba and verify its checksum.
	c.db1.refuse(t, blocks(t, "deploy/installation.md#Choosing the MySQL series")[0], "sha256sum -c")
	download(t, "8.4", c.db1, c.db2, c.db4)
	setup := blocks(t, "deploy/installation.md#2. Set up the nodes")
	c.db1.run(t, setup[0])
	c.db2.run(t, setup[1])
	c.db3.run(t, "tar -cf mysql.tar -C /opt engine-8.4; "+setup[1]+" --tarball mysql.tar; rm mysql.tar")
	out := c.db1.run(t, blocks(t, "deploy/installation.md#3. Initialize the cluster")[0])
	c.password = regexp.MustCompile(`\b[A-Z2-7]{26}\b`).FindString(out)
	c.sql(t, c.db2, "CREATE DATABASE shop; CREATE TABLE shop.t (id INT PRIMARY KEY); INSERT INTO shop.t VALUES (7)")
	c.healthy(t, 3, "8.4")
	c.db1.run(t, "phxsql engine path | grep "+downloads)
	// The command must work although the user phxsql cannot access the working directory, /root.
	c.db1.run(t, "runuser -u phxsql -- phxsql status | grep 'PhxSQL version: .* on db1, db2, db3'")
}

// master returns the master's machine. It works only while the members are nodes 1 to 3.
func (c *cluster) master(t *testing.T) *machine {
	t.Helper()
	name := c.db1.run(t, `phxsql status | sed -n '1s/.*master \(db.\).*/\1/p'`)
	return map[string]*machine{"db1": c.db1, "db2": c.db2, "db3": c.db3}[name]
}

func (c *cluster) repeatSetup(t *testing.T) {
	m := c.master(t)
	pid := m.run(t, mainPID)
	m.run(t, blocks(t, "deploy/installation.md#2. Set up the nodes")[0])
	if now := m.run(t, mainPID); now != pid {
		t.Errorf("the master was restarted: PID %s, then %s", pid, now)
	}
}

func (c *cluster) hangUp(t *testing.T) {
	m := c.master(t)
	pid := m.run(t, mainPID)
	m.run(t, "kill -HUP "+pid)
	m.await(t, "[ ! -e /proc/"+pid+" ]")
	m.run(t, "grep 'Shutdown complete' /var/lib/phxsql/mysqld/error.log")
	c.healthy(t, 3, "8.4")
	m.run(t, "journalctl -u phxsql | grep 'planned switchover done'")
}

func (c *cluster) moveLog(t *testing.T) {
	c.db1.run(t, "mv /var/lib/phxsql/mysqld/error.log{,.old}")
	c.db1.await(t, "[ -e /var/lib/phxsql/mysqld/error.log ]")
}

func (c *cluster) keepSeries(t *testing.T) {
	download(t, c.later.Series(), c.db1, c.db2, c.db3, c.db4)
	pid := c.db2.run(t, mainPID)
	c.db2.run(t, "[ $(systemctl show --property OOMPolicy --value phxsql) = continue ]")
	killed := c.db2.run(t, "pid="+mysqldPID+"; kill -KILL $pid; echo $pid")
	c.db2.await(t, "[ "+mysqldPID+" != "+killed+" ] && [ $("+mainPID+") = "+pid+" ]")
	c.healthy(t, 3, "8.4")
	c.db1.run(t, blocks(t, "operate/upgrading.md#Upgrading PhxSQL")[1])
	c.db1.run(t, "phxsql rolling-restart") // the page's command skips all members, because none is outdated
	c.healthy(t, 3, "8.4")
	c.db1.refuse(t, "phxsql engine upgrade", "--new-series")
}

// token gives a machine a join token.
func (c *cluster) token(t *testing.T, to *machine) {
	t.Helper()
	c.db1.run(t, blocks(t, "operate/membership.md#Joining without SSH")[0]+"; ssh "+to.name+" 'cat >token.txt' <token.txt")
}

func (c *cluster) addAndRemove(t *testing.T) {
	c.token(t, c.db4)
	join := blocks(t, "operate/membership.md#Joining without SSH")[1]
	c.db4.refuse(t, join+" --series "+c.later.Series(), "but the cluster runs 8.4")
	c.db4.run(t, "systemctl start phxsql") // db4 runs the later MySQL series, so the leader refuses it
	c.db4.await(t, "phxsql status | grep wrong_series && [ -e /var/lib/phxsql/mysqld/data ]")
	c.db4.refuse(t, join, "already started with")
	c.db4.run(t, "systemctl stop phxsql; rm -r /var/lib/phxsql/mysqld; "+join)
	c.healthy(t, 4, "8.4")
	c.db4.run(t, join+" | grep 'existing data'")
	c.db1.run(t, blocks(t, "operate/membership.md#Remove a machine")[1])
	c.db4.run(t, "systemctl stop phxsql")
	c.healthy(t, 3, "8.4")
}

// upgradeSeries upgrades the cluster from MySQL 8.4 to a later series. On db2, it first removes
// MySQL 8.4, as a package upgrade would, and then follows the manual's procedure for a node that
// has lost its old MySQL installation. The other members are upgraded online.
func (c *cluster) upgradeSeries(t *testing.T) {
	if c.master(t) != c.db1 {
		c.db1.run(t, "phxsql switchover --to db1")
	}
	upgrade := blocks(t, "operate/upgrading.md#Upgrading to a later series")
	c.db2.refuse(t, "rm "+downloads+"/engine-8.4; systemctl restart phxsql", "failed")
	c.db2.await(t, "journalctl -u phxsql | grep 'upgrade its data irreversibly'")
	c.db2.run(t, upgrade[2])
	c.healthy(t, 1, c.later.Series())
	// The rehearsal is shortened, and needs statements to compare.
	queries := fmt.Sprintf("while [ -e querying ]; do %s || true; sleep 0.2; done", c.sqlCommand(t, "SELECT id FROM shop.t"))
	c.db1.run(t, "touch querying; { "+queries+"; } </dev/null >/dev/null 2>&1 &")
	c.db1.run(t, strings.Replace(upgrade[1], "--for 1h", "--for 10s", 1)+"\nrm querying")
	c.healthy(t, 3, c.later.Series())
}

// replaced checks that a new member is a healthy voter, after it has replaced a former member at
// the same address.
func (c *cluster) replaced(t *testing.T, m *machine, id int) {
	t.Helper()
	c.db1.await(t, fmt.Sprintf("phxsql status | grep '^%d .* voter '", id))
	c.healthy(t, 3, c.later.Series())
	if out := m.run(t, "journalctl -u phxsql | grep wrong_secret || true; find /var/lib/phxsql ! -user phxsql"); out != "" {
		t.Errorf("spurious rejections, or files owned by another user:\n%s", out)
	}
}

func (c *cluster) replaceWithSetup(t *testing.T) {
	c.db3.run(t, loseDisk+"; systemctl start phxsql") // the service starts as it would after a reboot
	c.token(t, c.db3)
	c.db3.run(t, blocks(t, "operate/membership.md#Replace a failed machine")[1])
	c.replaced(t, c.db3, 5)
}

func (c *cluster) replaceWithJoin(t *testing.T) {
	c.db3.run(t, loseDisk+"; sed -i 's/^id = 5/id = 6/' /etc/phxsql/node.toml")
	c.token(t, c.db3)
	pid := c.db3.run(t, "phxsql join --config /etc/phxsql/node.toml --seed db1:3309 --token-file token.txt --replace 5 &>join.log & echo $!")
	c.db3.await(t, "cat join.log; grep -q 'is a voter' join.log")
	c.db3.run(t, "kill "+pid)
	c.db3.await(t, "[ ! -e /proc/"+pid+" ]")
	c.db3.run(t, "systemctl start phxsql")
	c.replaced(t, c.db3, 6)
}

// restore restores a backup as root, with a key that only root can read.
func (c *cluster) restore(t *testing.T) {
	c.db1.run(t, "chmod 777 /mnt/backup; "+
		"phxsql config set backup.public_key $(phxsql backup key backup.key | grep -om1 'age1[a-z0-9]*') backup.target /mnt/backup")
	c.db1.await(t, "phxsql backup check --from /mnt/backup --key-file backup.key")
	c.db4.run(t, loseDisk+"; rm /etc/phxsql/{node.toml,cluster.secret}; scp -p db1:backup.key .; phxsql setup --members db4 --buffer-pool 32MiB --no-start")
	c.db4.run(t, "phxsql restore --from /mnt/backup --latest --key-file backup.key --config /etc/phxsql/node.toml; systemctl enable --now phxsql")
	c.db4.await(t, "phxsql status | grep 'master db4'")
}
