package proc

import (
	"testing"
	"time"
)

func TestIdleTimeCountsOnlyAllowedCPUs(t *testing.T) {
	const text = "cpu  9 9 9 999 9 0\ncpu0 1 2 3 40 2 0\ncpu1 1 2 3 500 0 0\ncpu10 1 2 3 7 1 0\nintr 1 2 3 4 5 6\n"
	if idle, cpus := idleTime(text, func(cpu int) bool { return cpu != 1 }); idle != 500*time.Millisecond || cpus != 2 {
		t.Errorf("got %v on %d CPUs", idle, cpus)
	}
}
