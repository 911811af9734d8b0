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

// callBeginFile is the peer call that asks the leader to start a new binary log file.
var callBeginFile = peers.Declare[beginFileRequest, peers.Nothing]("binlog_begin_file")

// beginFileRequest asks the leader to start a new binary log file. A member sends this request if
// its log does not reach back to the start of any file, so that it has no complete file to offer to
// binary log readers.
type beginFileRequest struct {
	// Through is the position up to which the requesting member has read the log. If a binary log
	// file already starts after this position, no new file is needed.
	Through paxos.Instance `json:"through"`
	// Number is the number for the new file. It is 0 if the member does not know the current file's
	// number.
	Number uint64 `json:"number,omitempty"`
}

const (
	fileCheckInterval = 10 * time.Second
	// fileStep is how many binary log file numbers are skipped if a member requests a new file
	// without knowing the current number. The new number is the last recorded number plus fileStep.
	// No member can have reached that number yet, because normally a new file starts only at a
	// change of master, after a clone, or after 128 MiB.
	fileStep = 1_000_000
)

// ensureFilesKnown makes sure that this node can serve at least one binary log file from its
// beginning. Some binary log readers need that, because they scan each listed file from its start.
// If the node lacks the beginning of the current file, it asks the leader to start a new file. The
// beginning is missing after a clone, or if the log was trimmed by an older release that did not
// track files.
func (b *binlogReaders) ensureFilesKnown(ctx context.Context) {
	for range retry.Every(ctx, fileCheckInterval) {
		req, served := beginFileRequest{Through: b.journal.Through()}, b.journal.Binlog()
		if need, sure := b.caughtUp(); !sure || req.Through < need || (len(served.Files) > 0 && !served.Partial) {
			continue
		}
		if len(served.Files) > 0 {
			req.Number = served.Files[0].Number + 1
		}
		if err := callBeginFile.CallLeader(ctx, b.peers, req, nil); err != nil {
			b.log.Debug("binary log files not initialized", telemetry.KeyError, err)
		}
	}
}

// changeSettings is a function that changes the cluster's settings, such as settings.Shared.Change.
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
		if w.Number == 0 {
			return journal.FilesKey.Change("phxsql", n+fileStep)
		}
		return journal.FilesKey.Change("phxsql", max(n, w.Number))
	})
	return peers.Nothing{}, err
}
