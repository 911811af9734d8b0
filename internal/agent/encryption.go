package agent

import (
	"context"
	"time"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/encryption"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/platform/datadir"
)

func newEncryption(a *Agent) *encryption.Service {
	o := encryption.Options{
		Self: a.cfg.Node.ID, Tables: sqladmin.Tablespaces{Client: a.db.Client}, Witness: a.witness,
		Writable:    func() bool { return a.gateOpen() && !a.wantsReadOnly() },
		Postponed:   func() bool { return a.proxy.IsPostponing() },
		Replicating: a.replicator.Active, SharedVolume: a.cfg.SharedKeyVolume(), VolatileVolume: a.cfg.VolatileKeyVolume(),
		Leader: a.group.Leader, Peers: a.peers, Journal: a.journal.Journal, Settings: a.settings, Logger: a.log,
	}
	o.MinFree, o.DiskFree = int64(a.cfg.Health.MinFree), func() int64 { return datadir.FreeSpace(a.cfg.Node.DataDir) }
	o.Statements, o.Readers = a.activity.Seen, a.readers.Readers
	if a.cfg.Encryption.On() {
		o.Storage, o.Volume = encryptedStorage{a}, keyVolume{a}
	}
	s := encryption.New(o)
	a.db.Encryption.ApproveRotation = s.ApproveRotation
	return s
}

// encryptedStorage implements encryption.Storage for the files of the node and of its mysqld.
type encryptedStorage struct{ *Agent }

func (s encryptedStorage) Plain(ctx context.Context) (plain, unencryptable []string, err error) {
	plain, err = s.plainFiles()
	if s.settings.Now().Backup.PublicKey == config.NoKey {
		plain = append(plain, "backups")
	}
	if err != nil || s.witness() {
		return plain, nil, err
	}
	ofServer, err := s.db.Encryption.Plain(ctx)
	if err == nil {
		unencryptable, err = s.db.Encryption.Unencryptable(ctx)
	}
	return append(plain, ofServer...), unencryptable, err
}

func (s encryptedStorage) KeyCreated() time.Time { return s.keyStore.Since() }
