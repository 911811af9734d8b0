package agent

import (
	"context"
	"encoding/binary"
	"errors"
	"testing"

	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/vfs"
	"github.com/phxsql/phxsql/wal"
)

func TestSyncChosenWaitsUntilChosenPositionIsDurable(t *testing.T) {
	log, err := wal.Open(wal.Options{FS: vfs.OS{}, Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	const stateChosen = 2 // must match the value that package replica writes
	end, err := log.Append(wal.Record{Group: datadir.LogGroup, Kind: wal.KindState, Key: stateChosen, Payload: binary.LittleEndian.AppendUint64(nil, 4)})
	if err != nil {
		t.Fatal(err)
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if err := syncChosen(ended, log, 5); !errors.Is(err, context.Canceled) {
		t.Errorf("instance 5 is not recorded as chosen, but the result is %v", err)
	}
	if err := syncChosen(t.Context(), log, 4); err != nil || log.Durable() < end {
		t.Errorf("durable through %v of %v: %v", log.Durable(), end, err)
	}
}
