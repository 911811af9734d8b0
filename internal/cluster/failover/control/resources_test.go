package control

import (
	"errors"
	"log/slog"
	"os"
	"syscall"
	"testing"

	"github.com/phxsql/phxsql/internal/cluster/failover/decide"
)

func TestLackOfResourcesIsNotTakenForDamagedData(t *testing.T) {
	for _, errno := range []syscall.Errno{syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM, syscall.EAGAIN} {
		w := newFakeEnv()
		l := newLoop(Options{Server: fullDiskServer{w}, Gate: w, Logger: slog.New(slog.DiscardHandler)})
		for range 2 * maxDataFaults {
			l.failed(decide.KindStartEngine, &os.PathError{Op: "fork/exec", Path: "mysqld", Err: errno})
		}
		if l.server.dataDamaged() {
			t.Errorf("%v counts as damaged data", errno)
		}
	}
}

func TestFailureToSetDataAsideEndsWhenServerStarts(t *testing.T) {
	var w work
	w.failed(decide.KindSetAside, errors.New("list processes: too many open files"), w.failUntil)
	w.succeeded(decide.KindStopEngine)
	if w.failure.Times == 0 {
		t.Error("the failure has ended before the server ran on its data")
	}
	w.succeeded(decide.KindStartEngine)
	if w.failure.Times != 0 {
		t.Errorf("still reported: %+v", w.failure)
	}
}
