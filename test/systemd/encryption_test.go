package systemd

import (
	"regexp"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/testenv"
)

func TestDeployEncryptsReplacesAndRestores(t *testing.T) {
	s := newSite(t)
	const (
		options = " --buffer-pool 32MiB --backup-target /mnt/backup --key-file backup.key"
		keys    = " --set encryption.key_dir=/var/lib/phxsql-keys --set engine.options.tmpdir=/var/tmp"
		accept  = " --set encryption.accept_shared_volume=true"
	)
	s.operator.run(t, "phxsql deploy db1 db2 db3 --witness db3 --password-file password"+options)
	s.operator.run(t, s.query("db1", "CREATE DATABASE shop; CREATE TABLE shop.t (id INT PRIMARY KEY); INSERT INTO shop.t VALUES (7)"))
	s.operator.refuse(t, "phxsql deploy db1 db2 db3 --set encryption.key_dir=/etc/phxsql/keys", "closed to the service")
	s.operator.refuse(t, "phxsql deploy db1 db2 db3"+keys, "same volume")
	s.operator.run(t, "phxsql deploy db1 db2 db3"+keys+accept)
	s.hosts[0].run(t, "systemctl show -p RequiresMountsFor phxsql | grep phxsql-keys")
	s.operator.run(t, "phxsql encryption convert --accept blocked_writes; phxsql rolling-restart; phxsql encryption rotate")
	s.operator.await(t, "phxsql encryption status")
	s.operator.refuse(t, "phxsql deploy db1 db2 db3 --unset encryption.key_dir", "cannot be changed")

	// The data volume is lost, and the keys remain.
	s.hosts[1].run(t, "systemctl stop phxsql; rm -r /var/lib/phxsql/*")
	s.operator.run(t, "phxsql deploy db1 db2 db3 --replace db2 --buffer-pool 32MiB")
	s.operator.await(t, "phxsql encryption status")
	s.operator.await(t, "phxsql backup check --from /mnt/backup --key-file backup.key")

	s.operator.run(t, "phxsql deploy db1 db2 db3 --uninstall --delete-data db1,db2,db3")
	s.hosts[1].expectBlank(t)
	s.operator.run(t, "phxsql deploy db1 db2 db3 --witness db3 --from /mnt/backup --latest"+options+keys+accept)
	s.operator.run(t, s.query("db2", "SELECT id FROM shop.t")+" | grep -x 7")
}

func TestDeployEncryptsWithTheCommandsOfTheManual(t *testing.T) {
	const page = "../../docs/operate/encryption.md"
	s := newSite(t)
	s.operator.run(t, "phxsql deploy db1 db2 db3 --witness db3 --password-file password"+small)
	s.operator.run(t, s.query("db1", "CREATE DATABASE shop; CREATE TABLE shop.t (id INT PRIMARY KEY); INSERT INTO shop.t VALUES (7)"))
	s.operator.run(t, testenv.BlockWith(t, page, "convert --dry-run"))
	for _, h := range s.hosts[:3] {
		h.run(t, mountKeyVolume)
		h.run(t, testenv.BlockWith(t, page, "/etc/fstab"))
	}
	s.operator.run(t, testenv.BlockWith(t, page, "phxsql deploy"))
	out := s.operator.run(t, testenv.BlockWith(t, page, "phxsql encryption status"))
	status := out[strings.LastIndex(out, "NOT ENCRYPTED"):]
	if n := len(regexp.MustCompile(`db\d +encrypted`).FindAllString(status, -1)); n != 3 {
		t.Errorf("%d members are encrypted, want 3", n)
	}
}
