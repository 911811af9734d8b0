package agent

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/recovery/backup"
)

// plainFiles describes what the node stores without encryption, except for the data of its running server.
func (a *Agent) plainFiles() ([]string, error) {
	plain, err := sealedFiles.Plain(a.cfg.Node.DataDir)
	if n := a.wal.PlainSegments(); n > 0 {
		plain = append(plain, fmt.Sprintf("%d of the replicated log's segments", n))
	}
	copies, copiesErr := plainCopies(&a.cfg, a.witness())
	former, formerErr := plainFormer(a.cfg.Node.DataDir)
	return slices.Concat(plain, copies, former), errors.Join(err, copiesErr, formerErr)
}

// plainCopies examines the data that was set aside, and the copies for rebuilds, backups, test restores and trials.
// On a witness, it includes the data from the node's time as a data node.
func plainCopies(c *config.Config, witness bool) (plain []string, failure error) {
	add := func(found []string, err error) {
		plain = append(plain, found...)
		failure = errors.Join(failure, err)
	}
	server := filepath.Dir(c.SocketPath())
	if witness {
		add(mysqld.PlainCopies(server))
	} else {
		add(mysqld.PlainCopies(server, mysqld.RunningDirs()...))
	}
	for _, name := range []string{config.UpgradeTrialName, backup.TestRestoreName} { // they stay here if backup.staging_dir is set later
		add(mysqld.PlainCopy(filepath.Join(c.Node.DataDir, name)))
	}
	if staging := config.StagingDirOf(c); staging != "" {
		add(mysqld.PlainCopies(staging))
	}
	return plain, failure
}

// plainFormer examines what the node has stored under its previous ID.
func plainFormer(dataDir string) ([]string, error) {
	if !datadir.HasFormer(dataDir) {
		return nil, nil
	}
	dir := datadir.FormerDir(dataDir)
	keys, _ := datadir.ReadEncryption(dir) // a damaged record counts as none
	unsealed, err := sealedFiles.Plain(dir)
	if keys == nil || len(unsealed) > 0 {
		return []string{"files in " + dir}, nil
	}
	plain, copyErr := mysqld.PlainCopy(dir)
	return plain, errors.Join(err, copyErr)
}
