package mysqld

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync/atomic"

	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/internal/mysql/keyring"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

// encryptedLogs are the command-line options of a server with Config.KeyDir. The first also covers relay logs and
// the temporary files of large transactions.
var encryptedLogs = []string{"--binlog-encryption=ON", "--innodb-redo-log-encrypt=ON", "--innodb-undo-log-encrypt=ON"}

// noChangeBuffer is also among those options, because InnoDB buffers the index entries of encrypted tables in plain text.
// MySQL 9.7 does so by default.
const noChangeBuffer = "--innodb-change-buffering=none"

// deferSemiSync leaves it to the end of the init file to enable semi-sync, which is still before the first connection.
// A starting server completes an interrupted ALTER TABLESPACE mysql ENCRYPTION, and logs it. The init file waits for that
// statement, which must therefore not wait for an acknowledgement.
const deferSemiSync = "--rpl-semi-sync-source-enabled=OFF"

// Encryption manages the keys of a server with Config.KeyDir, and reports which of its files are not encrypted. It does not
// encrypt tables, because that is a replicated change.
type Encryption struct {
	*sqladmin.Client
	cfg   Config
	life  *supervisor
	local *sqladmin.LocalWriter
	ring  *keyring.Ring // nil without Config.KeyDir

	installed func() install.Install // Server.Install

	formerKeyring atomic.Pointer[string] // the file of the user's own keyring, if one is configured

	// ApproveRotation, if set before the first start, can refuse any ALTER INSTANCE ROTATE; see keyring.GuardOptions.
	ApproveRotation func(context.Context) error
}

// openKeyring returns nil for a server without encryption.
func (c Config) openKeyring() (*keyring.Ring, error) {
	if c.KeyDir != "" {
		return keyring.Open(c.KeyDir, c.Dir)
	}
	if exists(c.path(keyring.RecordName)) {
		return nil, hint.Add(fmt.Errorf("%w: %s is encrypted, but no key directory is set", keyring.ErrUnusable, c.Dir), "set encryption.key_dir again")
	}
	return nil, nil
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// AddKeys gives a server that is not open the keys for a copy of another server's data; see Encryption.DataKeys.
func (c Config) AddKeys(keys keyring.Keys) error {
	if len(keys) == 0 {
		return nil
	}
	if c.KeyDir == "" {
		return errors.New("store the keys of the data: no key directory is set")
	}
	ring, err := c.openKeyring()
	if err != nil {
		return err
	}
	return errors.Join(ring.Prepare(keys), ring.Close())
}

// encryptionArgs returns the command-line options that Config.KeyDir adds. It must follow prepareFiles.
func (o *Options) encryptionArgs() ([]string, error) {
	if o.cfg.KeyDir == "" {
		return nil, nil
	}
	o.mu.Lock()
	options := o.applied.options // this map is replaced, and never modified
	o.mu.Unlock()
	args, err := o.cfg.placeTemporaryTablespaces(options)
	return slices.Concat(args, encryptedLogs, []string{noChangeBuffer, deferSemiSync}), err
}
