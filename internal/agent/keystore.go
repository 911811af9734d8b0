package agent

import (
	"github.com/phxsql/phxsql/internal/platform/keystore"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// sealedFiles lists the node's own files that can contain rows, keys of rows, statements, or errors that quote them.
var sealedFiles = keystore.Files{
	Whole: []string{
		"journal.json", "journal-index.json.gz", "audit.json", "verification.json", "rehearsal.json", "activity/*",
		"mysqld/discarded/*/tail.binlog", "mysqld/data*/phxsql_repair.json",
	},
	Lines: []string{
		"events.jsonl", "repaired/*.sql", "actions.log", "actions.log.[0-9]", "clients.log", "clients.log.[0-9]",
		"slow.log", "slow.log.[0-9]", "access.log", "access.log.[0-9]",
	},
}

func (a *Agent) openKeyStore() (err error) {
	a.keyStore, err = keystore.Open(a.cfg.Node.DataDir, a.cfg.Encryption.KeyDir)
	if err == nil && a.opt.KeysOpened != nil {
		a.opt.KeysOpened(a.keyStore)
	}
	return err
}

// sealPlainFiles must run while the log's lock excludes other processes, and before any component opens its
// files. A file that it cannot convert remains usable, and is listed by plainFiles.
func (a *Agent) sealPlainFiles() {
	if err := a.keyStore.Convert(sealedFiles); err != nil {
		a.log.Warn("files not encrypted", telemetry.KeyError, err, telemetry.KeyHint, "correct this, and restart the node")
	}
}
