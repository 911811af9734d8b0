package mysqld

import (
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/phxsql/phxsql/internal/platform/proc"
)

func TestApplierWorkerCountDependsOnDiskReadRate(t *testing.T) {
	if _, err := proc.DiskRead(os.Getpid()); err != nil {
		t.Error(err)
	}
	synctest.Test(t, func(t *testing.T) {
		var read uint64
		var err error
		workers := parallelism(func() (uint64, error) { return read, err })
		few, all := cpuBoundWorkers(), applierWorkers()
		for _, step := range []struct {
			name  string
			after time.Duration
			read  uint64
			err   error
			want  int
		}{
			{"first call", 0, 1 << 30, nil, few},
			{"heavy reads", time.Second, 2 << 30, nil, all},
			{"between samples", time.Millisecond, 2 << 30, nil, all},
			{"cached data", time.Second, 2 << 30, nil, few},
			{"light reads", time.Hour, 3 << 30, nil, few},
			{"restarted server", time.Second, 1 << 20, nil, few},
			{"stopped server", time.Second, 0, os.ErrNotExist, few},
		} {
			<-time.After(step.after)
			read, err = step.read, step.err
			if got, diskBound := workers(); got != step.want || diskBound != (step.want == all) {
				t.Errorf("%s: %d workers, want %d", step.name, got, step.want)
			}
		}
	})
}
