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

func TestOOMKills(t *testing.T) {
	const v1, v2 = "oom_kill_disable 0\nunder_oom 0\noom_kill 3\n", "low 0\noom 7\noom_kill 3\noom_group_kill 0\n"
	for _, c := range []struct{ membership, file, text string }{
		{"0::/system.slice/phxsql.service\n", "system.slice/phxsql.service/memory.events", v2},
		{"0::/\n", "memory.events", v2},
		{"5:cpu:/a\n4:memory:/a\n0::/\n", "memory/a/memory.oom_control", v1},
		{"4:memory:/docker/a\n", "memory/memory.oom_control", v1},
	} {
		if got := oomKills(fstest.MapFS{c.file: {Data: []byte(c.text)}}, c.membership); got != 3 {
			t.Errorf("%s: %d", c.file, got)
		}
	}
}
