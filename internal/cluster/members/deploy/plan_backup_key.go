package deploy

import (
	"slices"
	"strings"
)

// checkBackupKey refuses a key file that does not belong to the key which the cluster has.
func (p *plan) checkBackupKey() {
	if p.o.BackupTarget == "" {
		return
	}
	const next = "specify the existing key; to change the key, run 'phxsql config set backup.public_key KEY' first"
	p.backupKey = p.setting(publicKeyKey).Value
	switch {
	case p.o.BackupKey == nil && p.backupKey == "":
		p.fault(nil, "the backups need a key", "add --backup-key FILE; the file is created if it does not exist")
	case p.o.BackupKey == nil, p.backupKey == "":
	case p.o.NewBackupKey:
		p.fault(nil, "the cluster has the backup key "+p.backupKey+", but the file in --backup-key does not exist", next)
	default:
		keys := append(strings.Fields(strings.ReplaceAll(p.backupKey, ",", " ")), p.backupKey)
		if key, err := p.o.BackupKey(); err != nil || !slices.Contains(keys, key) {
			p.fault(nil, "the cluster has the backup key "+p.backupKey+", but the deployment file or --backup-key has "+key, next)
		}
	}
}
