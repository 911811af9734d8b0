package deploy

import (
	"slices"
	"strings"
)

// checkBackupKey refuses a key file that does not belong to the key which the cluster has.
func (p *plan) checkBackupKey() {
	if p.o.BackupKey == nil {
		return
	}
	const next = "specify the existing key file; to change the key, run 'phxsql config set backup.public_key KEY' first"
	for _, m := range p.members {
		if m.BackupKey == "" {
			continue
		}
		if p.o.NewBackupKey {
			p.fault(nil, "the cluster has the backup key "+m.BackupKey+", but the file in --backup-key does not exist", next)
			return
		}
		keys := strings.Fields(strings.ReplaceAll(m.BackupKey, ",", " "))
		if key, err := p.o.BackupKey(); err != nil || !slices.Contains(keys, key) {
			p.fault(nil, "the cluster has the backup key "+m.BackupKey+", but the file in --backup-key has "+key, next)
			return
		}
		p.backupKey = m.BackupKey
	}
}
