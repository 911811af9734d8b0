package systemd

import "testing"

// The previous release creates a cluster, an access file, a deployment file, tokens, and backups with two keys.
// This release upgrades the cluster under writes, and uses all of them.
func TestDeployUpgradesWithTheFilesOfThePreviousRelease(t *testing.T) {
	s := newSite(t)
	const (
		old    = "/media/previous "
		list   = "backup list --from /mnt/backup"
		access = "cksum .config/phxsql/*.access"
		apply  = "phxsql deploy --deployment cluster.toml"
	)
	s.operator.run(t, old+"deploy db1 db2 db3 --password-file password --backup-target /mnt/backup --key-file old.key --virtual-ip "+s.virtualIP+small)
	verify := s.write(t)
	s.operator.await(t, old+list+" | grep 'full backups: [1-9]'")
	s.operator.run(t, s.query("db1", "CREATE TABLE shop.marks (id INT PRIMARY KEY); INSERT INTO shop.marks VALUES (1)"))
	between := s.operator.run(t, "date -u +%FT%T.%6NZ")
	s.operator.run(t, s.query("db1", "INSERT INTO shop.marks VALUES (2)"))
	key := s.operator.run(t, old+"backup key new.key >/dev/null; cat old.key new.key >both.key; grep -o 'age1.*' new.key")
	s.operator.run(t, old+"config set backup.public_key "+key)
	s.operator.await(t, old+list+" | grep "+key)
	s.operator.run(t, "for name in kept leaked; do "+old+"token create --access viewer --name $name >$name.token; done")
	s.operator.run(t, old+"token revoke $("+old+"token list | awk '/leaked/ {print $1}')")
	s.operator.run(t, old+"deploy db1 db2 db3 --save cluster.toml")
	accessBefore := s.operator.run(t, access)

	s.operator.run(t, apply+" --upgrade")

	s.expectMembers(t, "1 db1 voter, 2 db2 voter, 3 db3 voter,")
	s.operator.run(t, `phxsql status | grep -F "PhxSQL version: $(phxsql version | cut -d' ' -f2) on db1, db2, db3"`)
	verify()
	s.operator.run(t, apply+" >output; grep 'The hosts need no change' output")
	s.operator.run(t, `cp cluster.toml outdated.toml; sed -i '/^virtual_ip/s/100"/101"/' cluster.toml; `+apply+" </dev/null")
	s.operator.run(t, `phxsql status | grep 'virtual IP: .*\.101'`)
	s.operator.refuse(t, "phxsql deploy --deployment outdated.toml </dev/null", "an earlier state")
	if s.operator.run(t, access) != accessBefore {
		t.Error("the access file was replaced")
	}
	s.operator.run(t, "phxsql status --addr db1:3309 --token-file kept.token")
	s.operator.refuse(t, "phxsql status --addr db1:3309 --token-file leaked.token", "revoked")
	s.operator.run(t, "phxsql deploy db4 --from /mnt/backup --key-file both.key --at "+between+small)
	if got := s.operator.run(t, s.query("db4", "SELECT GROUP_CONCAT(id) FROM shop.marks")); got != "1" {
		t.Errorf("the restored rows are %q, want only the first", got)
	}
}
