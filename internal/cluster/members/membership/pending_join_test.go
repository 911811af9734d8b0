package membership

import (
	"errors"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/vfs"
	"github.com/phxsql/phxsql/wal"
)

// A node may change its ID and join a cluster only if it has never taken part in Paxos, that is, if
// its log holds no promise.
func TestOnlyUninitializedNodeMayChangeID(t *testing.T) {
	var cfg config.Config
	cfg.Node.ID, cfg.Node.DataDir = 3, t.TempDir()
	if err := datadir.Claim(cfg.Node.DataDir, 3); err != nil {
		t.Fatal(err)
	}
	log, err := wal.Open(wal.Options{FS: vfs.OS{}, Dir: datadir.LogDir(cfg.Node.DataDir)})
	if err != nil {
		t.Fatal(err)
	}
	cfg.Node.ID = 4
	if err := PrepareJoin(cfg, Join{Role: "voter"}); err != nil {
		t.Errorf("a blank node: %v", err)
	}
	(&PendingJoin{dir: cfg.Node.DataDir}).complete()
	_, err = log.Append(wal.Record{Group: 1, Kind: wal.KindState, Key: 1, Payload: []byte("a promise")})
	if err == nil {
		_, err = log.Sync()
	}
	if err != nil {
		t.Fatal(err)
	}
	if err := datadir.Claim(cfg.Node.DataDir, 5); !errors.Is(err, datadir.ErrOtherNode) {
		t.Errorf("a node that has promised something, under another id: %v", err)
	}
	if err := PrepareJoin(cfg, Join{Role: "voter"}); err == nil {
		t.Error("a node that has promised something joins another cluster")
	}
	if err := log.Close(); err != nil {
		t.Fatal(err)
	}
}
