package proc

import (
	"runtime"
	"syscall"
	"testing"
)

func TestNumberOfRunnableThreadsIsParsedFromLoadavg(t *testing.T) {
	for text, want := range map[string]int{"9.00 7.21 6.83 10/215 26629\n": 10, "": 0, "0.00 0.00 0.00\n": 0} {
		if got := runnable([]byte(text)); got != want {
			t.Errorf("%q: got %d, want %d", text, got, want)
		}
	}
}

func TestMachineLoadCanBeRead(t *testing.T) {
	loadavg, cpus := machine()
	text := make([]byte, 128)
	n, err := syscall.Pread(loadavg, text, 0)
	if err != nil || cpus < runtime.NumCPU() || runnable(text[:n]) < 1 {
		t.Errorf("%d CPUs, loadavg %q, %v", cpus, text, err)
	}
}
