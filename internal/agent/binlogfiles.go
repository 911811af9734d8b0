package agent

import (
	"context"
	"strconv"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// callBeginFile asks the leader to start a new binary log file: beginFileRequest -> peers.Nothing.
const callBeginFile = "binlog_begin_file"

// beginFileRequest is sent by a member that does not know the binary log's file boundaries.
type beginFileRequest struct {
	// Through is the log position that the member's journal has reached. Any binary log file that
	// starts after this position satisfies the request.
	Through paxos.Instance `json:"through"`
}

const (
	fileCheckInterval = 10 * time.Second
	// fileStep is the interval between the numbers of binary log files that are started on request.
	// Changes of master and rotation at 128 MiB create far fewer files, so no member can have used
	// such a number already.
	fileStep = 1_000_000
)

// ensureFilesKnown asks the leader to start a new binary log file, and repeats the request until
// this node knows where a file begins. A node lacks that knowledge if its log was trimmed by an
// older release that did not track files.
func (b *binlogReaders) ensureFilesKnown(ctx context.Context) {
	for range retry.Every(ctx, fileCheckInterval) {
		through := b.journal.Through()
		if need, sure := b.caughtUp(); !sure || through < need || len(b.journal.Binlog().Files) > 0 {
			continue
		}
		if err := b.peers.CallLeader(ctx, callBeginFile, beginFileRequest{Through: through}, nil); err != nil {
			b.log.Debug("binary log files not initialized", telemetry.KeyError, err)
		}
	}
}

// changeSettings is the type of settings.Shared.Change.
type changeSettings journal.ChangeFunc

func (change changeSettings) beginFile(ctx context.Context, _ paxos.NodeID, w beginFileRequest) (peers.Nothing, error) {
	_, err := change(ctx, func(now *journal.Settings) (entry.Change, error) {
		newest := journal.FilesKey.Stored(now)
		if newest.Instance > w.Through {
			return entry.Change{}, nil
		}
		n, err := strconv.ParseUint(newest.Value, 10, 63)
		if err != nil && newest.Value != "" {
			return entry.Change{}, api.Refused("bad_file", "the setting "+string(journal.FilesKey)+" is "+newest.Value, "")
		}
		return journal.FilesKey.Change("phxsql", n+fileStep)
	})
	return peers.Nothing{}, err
}
