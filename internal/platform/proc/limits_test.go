package proc

import (
	"testing"
	"testing/fstest"
)

func TestMemoryLimit(t *testing.T) {
	for _, c := range []struct {
		file, text string
		want       int64
	}{
		{"memory.max", "1073741824\n", 1 << 30},
		{"memory.max", "max\n", 0},
		{"memory/memory.limit_in_bytes", "2147483648\n", 2 << 30},
		{"memory/memory.limit_in_bytes", "9223372036854771712\n", 0},
	} {
		if got := memoryLimit(fstest.MapFS{c.file: {Data: []byte(c.text)}}); got != c.want {
			t.Errorf("%s with %q: %d", c.file, c.text, got)
		}
	}
}

func TestMemoryIsTheSmallerOfMachineAndLimit(t *testing.T) {
	proc := fstest.MapFS{"meminfo": {Data: []byte("MemTotal:        4194304 kB\nMemFree:         1024 kB\n")}}
	for limit, want := range map[int64]int64{0: 4 << 30, 1 << 30: 1 << 30, 8 << 30: 4 << 30} {
		if got := memory(proc, limit); got != want {
			t.Errorf("with the limit %d: %d", limit, got)
		}
	}
}
