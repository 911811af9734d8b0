package mysqld

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// A restart can roll back a master's last transactions, although they are in the replicated log or
// may still enter it. The server could then assign their GTIDs to other statements. Even a
// read-only server assigns GTIDs, for example to FLUSH STATUS. Replication would later skip the
// original transaction without an error, because its GTID counts as executed. A new UUID prevents
// this reuse, so a server keeps its UUID only across a restart that rolls nothing back.

const (
	// uuidName is the file in which MySQL stores server_uuid. If it is missing, MySQL generates a
	// new UUID.
	uuidName = "auto.cnf"
	// keepUUIDName names an empty file in the data directory, which makes the next start keep the
	// UUID. The file is written after a shutdown that has preserved every transaction, and is
	// removed at the next start. It also exists while new data is being verified.
	keepUUIDName = "phxsql_keep_uuid"
)

// survivesRestart reports whether a normal shutdown and restart would preserve all GTIDs of the
// running server. It returns false if the server has prepared XA transactions, or if
// applier.Controls.EvictPrepared has rolled any back, because their GTIDs might be lost.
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

// renewUUID makes a stopped server generate a new UUID at its next start, unless keepUUID was
// called. If the data is unverified, renewUUID also calls keepUUID for the start after that. The
// server then keeps its UUID even across crashes, because the progress of the verification is tied
// to the UUID.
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

// RenewUUIDAfterCrash ensures that the server gets a new UUID at its next start, unless the server
// shuts down normally. Call it before the server accepts writes.
func (s *Server) RenewUUIDAfterCrash() error { return datadir.Remove(s.cfg.keepUUIDPath()) }
