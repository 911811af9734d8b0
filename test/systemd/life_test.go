package systemd

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
)

var seed = flag.Uint64("seed", 0, "the order of the tasks in the tests that shuffle them; 0 is random")

// small suits nodes that share one busy machine.
const small = " --buffer-pool 32MiB --set consensus.lease=3s --set health.stall_limit=20s"

// life is a site with the hosts db1 to db7, which the operator reaches through the jump host db8. Their
// names are those of the private network; the client network is the public one.
type life struct {
	*site
	files string // the options with which the members have received files
}

// newLife gives the hosts properties of other platforms. Like RHEL 8, the first four lack pidfd_getfd.
func newLife(t *testing.T) *life {
	t.Helper()
	if *deb == "" || *previous == "" {
		testenv.RunBy(t, "test-deploy")
	}
	backups := "--bind=" + mysqltest.Dir(t) + ":/mnt/backup"
	suites := []string{debian13, debian12, debian13, debian12, debian12, debian13, debian12, debian12, debian12}
	machines := bootWith(t, suites, func(i int) []string {
		switch {
		case i <= 4:
			return []string{backups, "--system-call-filter=~pidfd_getfd"}
		case i < len(suites):
			return []string{backups}
		}
		return []string{
			backups, "--bind-ro=" + *deb + ":/media/phxsql.deb", "--bind-ro=" + *previous + ":/media/previous",
			"--bind-ro=" + defaultBuild(t) + ":/media/download", "--bind-ro=" + mysqltest.Series(t, "8.4").Basedir + ":/root/.cache/phxsql/engine-8.4",
		}
	})
	l := &life{site: prepareSite(t, machines)}
	for _, h := range l.hosts {
		h.run(t, `printf 'Defaults secure_path = /sbin:/bin:/usr/sbin:/usr/bin\nDefaults umask=0077\n' >/etc/sudoers.d/rhel; `+
			"mount -t tmpfs -o noexec tmpfs /tmp; mount -t tmpfs -o noexec tmpfs /var/tmp")
	}
	if err := l.operator.lab.SetPeerLink(len(suites), false); err != nil {
		t.Fatal(err)
	}
	l.operator.run(t, `printf 'Host db?\n ProxyJump `+l.hosts[7].clientAddr+`\n' >>.ssh/config`)
	return l
}

func TestDeployManagesAClusterForItsWholeLife(t *testing.T) {
	l := newLife(t)
	l.operator.run(t, "/media/previous deploy db1 db2 db3 --series 8.4 --password-file password --set engine.options.lower_case_table_names=1"+small+
		" --backup-target /mnt/backup --key-file backup.key --virtual-ip "+l.virtualIP)
	l.operator.run(t, "echo ' RemoteCommand tmux' >>.ssh/config")
	verify := l.write(t)
	type task struct {
		name string
		run  func(*testing.T)
	}
	tasks := []task{
		{"upgrade", l.upgrade}, {"patch", l.patch}, {"later series", l.laterSeries}, {"certificates", l.certificates},
		{"credentials", l.credentials}, {"keys", l.keys}, {"private", l.private}, {"add and remove", l.addAndRemove}, {"file", l.file},
	}
	order := cmp.Or(*seed, rand.Uint64())
	t.Logf("-seed %d", order)
	rand.New(rand.NewPCG(order, 0)).Shuffle(len(tasks), reflect.Swapper(tasks))
	for _, task := range tasks {
		t.Run(task.name, task.run)
		l.expectMembers(t, "1 db1 voter, 2 db2 voter, 3 db3 voter,")
	}
	verify()
	l.loseAllAndRestore(t)
	verify()
	l.uninstall(t)
}

// apply runs a command, and checks that its repetition changes nothing.
func (l *life) apply(t *testing.T, command string) {
	t.Helper()
	l.operator.run(t, command)
	l.withoutRestart(t, "("+command+") >output; grep 'The hosts need no change' output")
}

func (l *life) withoutRestart(t *testing.T, command string) {
	t.Helper()
	before := l.processes(t)
	l.operator.run(t, command)
	if after := l.processes(t); after != before {
		t.Errorf("the processes were\n%sand are\n%s", before, after)
	}
}

// expectVariable checks a variable of one host's mysqld. The port forwards queries while that lags.
func (*life) expectVariable(t *testing.T, h *machine, name, want string) {
	t.Helper()
	h.await(t, fmt.Sprintf("PATH+=:/usr/local/bin; MYSQL_PWD='%s' phxsql engine exec -- mysql -h %s -P 3307 -u app -Nse 'SELECT @@hostname, @@%s' | "+
		"xargs | grep -x '%[2]s %[4]s'", password, h.name, name, want))
}

func (l *life) upgrade(t *testing.T) {
	l.apply(t, blocks(t, "operate/upgrading.md#Upgrading PhxSQL")[0])
	l.operator.run(t, `phxsql status | grep -F "PhxSQL version: $(phxsql version | cut -d' ' -f2) on db1, db2, db3"`)
	l.hosts[0].run(t, "runuser -u ops -- sudo phxsql status | grep account_hosts; ls /etc/needrestart/conf.d/phxsql.conf")
}

// patch installs the running release with the next number, and with a further library.
func (l *life) patch(t *testing.T) {
	sum := l.operator.run(t, `cp -a .cache/phxsql/engine-8.4 new; rm new/phxsql-tree.json; perl -0777 -pi -e 's/8\.4\.2/8.4.3/g' new/bin/mysqld; `+
		"touch new/lib/libpatched.so; tar -c new --remove-files | tee patch.tar.gz | sha256sum | cut -d' ' -f1")
	command := blocks(t, "operate/upgrading.md#Upgrading MySQL")[1]
	l.operator.refuse(t, command, "checksum is "+sum)
	l.apply(t, strings.Replace(command, "CHECKSUM", sum, 1))
	for _, h := range l.hosts[:3] {
		l.expectVariable(t, h, "version", "8.4.3")
		h.run(t, "ls $(dirname $(readlink /proc/"+mysqldPID+"/exe))/../lib/libpatched.so")
	}
}

func (l *life) laterSeries(t *testing.T) {
	l.apply(t, blocks(t, "operate/upgrading.md#Upgrading to a later series")[0])
	l.operator.refuse(t, "phxsql engine upgrade", "this upgrades to MySQL 9.7")
}

func (l *life) certificates(t *testing.T) {
	const create = "for h in db1 db2 db3 db4; do openssl req -x509 -newkey ed25519 -nodes -subj /CN=$h -keyout $h.key -out $h.pem; done 2>/dev/null"
	command := blocks(t, "deploy/installation.md#Certificates and backup credentials")[0]
	for _, run := range []func(*testing.T, string){l.apply, l.withoutRestart} {
		l.operator.run(t, create)
		run(t, command)
		for _, h := range l.hosts[:3] {
			serial := l.operator.run(t, "openssl x509 -noout -serial -in "+h.name+".pem")
			h.await(t, "(openssl s_client -starttls mysql -connect "+h.name+":3306 </dev/null || true) | openssl x509 -noout -serial | grep "+serial)
		}
	}
	l.files += command[strings.Index(command, " --"):]
}

func (l *life) credentials(t *testing.T) {
	command := blocks(t, "deploy/installation.md#Certificates and backup credentials")[1]
	l.operator.refuse(t, "echo nothing >credentials; "+command, "aws_access_key_id")
	for i, run := range []func(*testing.T, string){l.apply, l.withoutRestart} {
		key := fmt.Sprint("hidden", i)
		run(t, `printf '[default]\naws_access_key_id = a\naws_secret_access_key = `+key+`\n' >credentials; `+command)
		l.hosts[2].run(t, `file=$(sed -n 's/^credentials_file = //p' /etc/phxsql/node.toml | xargs); runuser -u phxsql grep `+key+` "$file"`)
		l.hosts[2].refuse(t, "runuser -u ops cat /etc/phxsql/backup-credentials", "Permission denied")
	}
	l.files += command[strings.Index(command, " --"):]
}

func (l *life) keys(t *testing.T) {
	l.apply(t, blocks(t, "deploy/installation.md#Change the configuration")[0])
	l.expectVariable(t, l.hosts[1], "tmpdir", "/var/tmp")
	l.hosts[0].run(t, "journalctl -u phxsql -o cat | grep -c '^{'; ! grep tmpdir /etc/phxsql/node.toml")
	l.apply(t, "phxsql deploy db2 --unset engine.options.tmpdir")
	l.hosts[1].run(t, "! grep tmpdir /etc/phxsql/node.toml")
}

func (l *life) private(t *testing.T) {
	l.operator.run(t, ": </dev/tcp/"+l.hosts[0].clientAddr+"/3309")
	l.apply(t, blocks(t, "deploy/installation.md#Listen on private addresses")[0])
	for _, h := range l.hosts[:3] {
		for port := 3305; port <= 3309; port++ {
			l.operator.refuse(t, fmt.Sprintf(": </dev/tcp/%s/%d", h.clientAddr, port), "refused")
		}
	}
	l.operator.run(t, l.query(l.virtualIP, "SELECT 1"))
}

// sysNice is the value of the attribute security.capability for cap_sys_nice=ep, which Red Hat's mysqld has.
var sysNice = [20]byte{0: 1, 3: 2, 6: 0x80}

func (l *life) addAndRemove(t *testing.T) {
	const tree = "cd $(/usr/local/bin/phxsql engine path); "
	const sum = tree + "cat bin/mysqld | cksum; ls lib | cksum"
	db4 := l.hosts[3]
	l.apply(t, blocks(t, "operate/membership.md#Add a machine")[0]+" --buffer-pool 48MiB"+l.files)
	l.expectMembers(t, "1 db1 voter, 2 db2 voter, 3 db3 voter, 4 db4 voter,")
	if db4.run(t, sum) != l.hosts[0].run(t, sum) {
		t.Errorf("the new host has another build")
	}
	db4.run(t, tree+"cp -r . /opt/mysql; chmod -R a+rX /opt/mysql")
	if err := unix.Setxattr(fmt.Sprintf("/proc/%d/root/opt/mysql/bin/mysqld", db4.init), "security.capability", sysNice[:], 0); err != nil {
		t.Fatal(err)
	}
	db4.run(t, "mkdir /opt/lib; ldd /opt/mysql/bin/mysqld | grep -o '/opt/mysql[^ ]*' | xargs cp -t /opt/lib; "+
		"echo /opt/lib >/etc/ld.so.conf.d/0.conf; ldconfig") // the loader ignores $ORIGIN for such a program
	l.operator.run(t, "phxsql deploy db4 --engine /opt/mysql")
	db4.run(t, "readlink /proc/"+mysqldPID+"/exe | grep ^/opt/mysql")
	l.operator.run(t, "phxsql switchover --to db4")
	l.apply(t, blocks(t, "operate/membership.md#Remove a machine")[0])
	db4.expectBlank(t)
}

func (l *life) file(t *testing.T) {
	l.operator.run(t, blocks(t, "deploy/deployment-file.md#Writing the file")[0]+l.files+"; cat cluster.toml; ! grep 'SECRET\\|PRIVATE\\|hidden' cluster.toml")
	dryRun, apply, _ := strings.Cut(blocks(t, "deploy/deployment-file.md#Applying the file")[0], "\n")
	l.operator.run(t, dryRun+" | grep 'need no change'")
	l.operator.run(t, `echo 'config.engine.buffer_pool_size = "64MiB"' >>cluster.toml`)
	l.withoutRestart(t, dryRun+` | grep 'db3: engine.buffer_pool_size: "32MiB" -> "64MiB"'`)
	l.apply(t, apply)
	l.expectVariable(t, l.hosts[2], "innodb_buffer_pool_size", fmt.Sprint(64<<20))
}

// loseAllAndRestore leaves only the backups and the files that the manual says to keep.
func (l *life) loseAllAndRestore(t *testing.T) {
	sum := regexp.MustCompile(`--sha256 (\w+)`).FindStringSubmatch(l.operator.run(t, blocks(t, "deploy/mysql-builds.md#Keeping a build")[0]))[1]
	st := l.status(t)
	master, _ := st.CurrentMaster()
	testenv.Eventually(t, "the backups to have all writes", func() bool {
		return slices.ContainsFunc(l.status(t).Members, func(m api.MemberStatus) bool { return m.Backup != nil && m.Backup.Through >= master.Log.Chosen })
	})
	for i, h := range l.hosts[:4] {
		h.destroy(t)
		testenv.Eventually(t, "the virtual IP to expire", func() bool { // the network namespace outlives its machine
			held, err := h.lab.HasAddress(i+1, l.virtualIP)
			return err == nil && !held
		})
	}
	l.operator.run(t, "umount .cache/phxsql/engine-8.4; rm -r .cache")
	l.apply(t, strings.NewReplacer("CHECKSUM", sum, "192.0.2.10", l.virtualIP).Replace(blocks(t, "recover/restore.md#Restoring a cluster")[0])+small)
	l.expectMembers(t, "1 db5 voter, 2 db6 voter, 3 db7 voter,")
	l.expectVariable(t, l.hosts[6], "version", "8.4.3")
	l.expectVariable(t, l.hosts[6], "lower_case_table_names", "1")
	l.operator.run(t, "phxsql config history | grep 'root@"+l.operator.name+" .*virtual_ip'")
}

func (l *life) uninstall(t *testing.T) {
	command := strings.NewReplacer("db1", "db5", "db2", "db6", "db3", "db7").Replace(blocks(t, "deploy/installation.md#Uninstalling")[0])
	unconfirmed, _, _ := strings.Cut(command, " --delete-data")
	l.operator.refuse(t, unconfirmed, "to confirm that")
	l.operator.run(t, command+"; "+command+"; ! ls .config/phxsql/*.access")
	for _, h := range l.hosts[4:7] {
		h.expectBlank(t)
	}
	l.operator.run(t, "phxsql backup list --from /mnt/backup | grep 'full backups: [1-9]'")
}
