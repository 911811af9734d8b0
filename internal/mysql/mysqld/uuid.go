package mysqld

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// A restart can roll back a master's last transactions, although the replicated log has them or
// gets them later. Their GTIDs then become free, and even a read-only server assigns GTIDs, for
// example to FLUSH STATUS. Replication would skip the log's transaction with the same GTID, without
// an error. A server therefore keeps its UUID only across a restart that rolls nothing back.

const (
	// uuidName is the file in which MySQL stores server_uuid. If it is missing, MySQL generates a
	// new UUID.
	uuidName = "auto.cnf"
	// keepUUIDName is an empty file in the data directory. It exists from a shutdown that has
	// preserved every transaction until the next start, and while new data is being verified.
	keepUUIDName = "phxsql_keep_uuid"
)

// survivesRestart reports whether a normal shutdown and restart would preserve all GTIDs of the
// running server. That is not certain for prepared XA transactions, including those that
// sqladmin.Admin.EvictPrepared has rolled back.
func (s *Server) survivesRestart(ctx context.Context) bool {
	prepared, err := s.Prepared(ctx)
	return err == nil && len(prepared) == 0 && !s.Evicted()
}

// keepUUID lets the next start keep the server's UUID.
func (c Config) keepUUID() {
	if err := datadir.WriteFile(c.keepUUIDPath(), nil); err != nil {
		c.Logger.Warn("the server gets a new UUID at its next start", telemetry.KeyError, err)
	}
}

func (c Config) keepUUIDPath() string { return filepath.Join(c.path(dataName), keepUUIDName) }

// renewUUID makes a stopped server generate a new UUID at its start, unless keepUUID was called.
// Unverified data then keeps its UUID even across crashes, because the UUID identifies the progress
// of the verification.
func (c Config) renewUUID() error {
	if _, err := os.Stat(c.keepUUIDPath()); err != nil {
		if err := datadir.Remove(filepath.Join(c.path(dataName), uuidName)); err != nil {
			return fmt.Errorf("renew server_uuid: %w", err)
		}
	}
	if c.unproved() {
		c.keepUUID()
		return nil
	}
	return datadir.Remove(c.keepUUIDPath())
}

// RenewUUIDAfterCrash ensures that the server gets a new UUID unless it shuts down normally. Call it
// before the server accepts writes.
func (s *Server) RenewUUIDAfterCrash() error { return datadir.Remove(s.cfg.keepUUIDPath()) }
