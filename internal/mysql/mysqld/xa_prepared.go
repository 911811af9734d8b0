package mysqld

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
)

// A replica does not write a prepared XA transaction to its own binary log. This has two
// consequences. First, a restart rolls the transaction back, and the replication source sends it
// again. Second, and worse, if the replica becomes the master, it executes the transaction's XA
// COMMIT without logging it. The client would see success, but no other node would receive the
// commit.
//
// Before promotion, a replica that has prepared transactions is therefore restarted with a binary
// log that lists them. The restart takes a second or two.

// errNotQuiesced is returned if AdoptPrepared cannot restart the server, because clients or
// replication can still write to it.
var errNotQuiesced = errors.New("the server is writable or replicating")

// AdoptPrepared restarts the server with a binary log that lists its prepared XA transactions. Call
// it before a promotion. Otherwise the new master would not log the XA COMMIT or XA ROLLBACK of
// these transactions. The server must be read-only, with replication stopped. After an error, the
// server might be stopped.
//
// The restart also puts the desired system time zone, full-text token sizes (the StartupOptions)
// and implementation of foreign keys into effect. If the server already has those values and no
// transaction is prepared, AdoptPrepared does nothing.
func (s *Server) AdoptPrepared(ctx context.Context) (restarted bool, err error) {
	s.Options.Pin(nil)
	list, err := s.Prepared(ctx)
	outdated := s.Options.outdated() || s.Options.foreignKeysOutdated()
	if err != nil || (len(list) == 0 && !outdated) {
		return false, err
	}
	executed, err := s.finalGTIDs(ctx)
	if err != nil {
		return false, fmt.Errorf("adopt prepared transactions: %w", err)
	}
	file, err := binlog.PreparedFile(s.Install().Version.Release(), s.cfg.ServerID, time.Now(), executed, list)
	if err != nil {
		return false, fmt.Errorf("adopt prepared transactions: %w", err)
	}
	s.work.Lock()
	defer s.work.Unlock()
	if outdated {
		s.cfg.Logger.Info("restarting mysqld to apply the cluster's options")
	} else {
		s.cfg.Logger.Info("restarting mysqld to adopt prepared transactions", "transactions", len(list))
	}
	if err := s.stopForRestart(ctx); err != nil {
		return true, fmt.Errorf("adopt prepared transactions: %w", err)
	}
	err = s.beforeStart(ctx)
	if err == nil {
		err = replaceBinlog(s.cfg.path(dataName), file)
	}
	if err == nil {
		err = s.run(ctx)
	}
	if err == nil {
		err = s.FullText.RecoverAtStart(ctx)
	}
	if err != nil {
		return true, fmt.Errorf("adopt prepared transactions: %w", err)
	}
	return true, s.stillPrepared(ctx, list)
}

// stopForRestart stops a read-only server in the way that lets it serve again soonest. That is a
// kill, unless the start would then have to rebuild FULLTEXT indexes. The caller holds s.work.
func (s *Server) stopForRestart(ctx context.Context) error {
	p := s.current()
	if p == nil || s.Alters.Holding() || !s.FullText.Exist(ctx) {
		return s.Kill()
	}
	s.Sessions.EndDumps(ctx)
	ctx, cancel := s.WhileWorking(ctx, shutdownStallTimeout)
	defer cancel()
	_, err := s.terminate(ctx, p)
	return err
}

// finalGTIDs returns the gtid_executed of a server that is about to be killed. It first checks that
// the server is read-only and not replicating, because a transaction that committed after this call
// would be lost.
func (s *Server) finalGTIDs(ctx context.Context) (*gtid.Set, error) {
	quiet, err := s.ReadOnly(ctx)
	if err != nil {
		return nil, err
	}
	st, err := s.Replica.Status(ctx)
	if err != nil {
		return nil, err
	}
	if !quiet || st.IO || st.SQL {
		return nil, errNotQuiesced
	}
	// The returned GTID set is written to the new binary log file. The restarted server counts
	// those GTIDs as executed, even if InnoDB has lost their transactions. The transactions must
	// therefore be durable before the server is killed.
	return s.Flush(ctx)
}

// stillPrepared checks that the given XA transactions are still prepared after a restart. If one is
// missing, stillPrepared kills the server and returns an error. The next start then resets the
// binary log as usual.
func (s *Server) stillPrepared(ctx context.Context, want []binlog.XAID) error {
	have, err := s.Prepared(ctx)
	if err != nil {
		return err
	}
	for _, x := range want {
		if !slices.Contains(have, x) {
			return errors.Join(fmt.Errorf("adopt prepared transactions: %v is missing after the restart", x), s.Kill())
		}
	}
	return nil
}
