package proc

import (
	"testing"
	"testing/fstest"
)

func TestMemoryLimitIsReadFromCgroupV1AndV2(t *testing.T) {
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

func TestUsableMemoryIsCappedByCgroupLimit(t *testing.T) {
	if got := MachineMemory(); got < 64<<20 || lowestKnown(0, got) != got {
		t.Errorf("the machine has %d bytes", got)
	}
	for limit, want := range map[int64]int64{0: 4 << 30, 1 << 30: 1 << 30, 8 << 30: 4 << 30} {
		if got := lowestKnown(4<<30, limit); got != want {
			t.Errorf("with the limit %d: %d", limit, got)
		}
	}
}

func TestOOMKillCountIsReadFromCgroupV1AndV2(t *testing.T) {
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

func TestLowestCPUAndMemoryLimitsApply(t *testing.T) {
	machine := Limits{CPUs: 4, Memory: 8 << 30}
	for name, c := range map[string]struct {
		membership string
		files      map[string]string
		want       Limits
	}{
		"no cgroup":  {"", nil, machine},
		"no limit":   {"0::/\n", map[string]string{"cpu.max": "max 100000\n", "memory.max": "max\n"}, machine},
		"high limit": {"0::/\n", map[string]string{"cpu.max": "900000 100000\n", "memory.max": "99999999999\n"}, machine},
		"container":  {"0::/\n", map[string]string{"cpu.max": "50000 100000\n", "memory.max": "1024\n"}, Limits{0.5, 1024}},
		"service in a slice": {"0::/db.slice/a:b.service\n", map[string]string{
			"db.slice/cpu.max": "150000 100000\n", "db.slice/memory.max": "4096\n", "other/memory.max": "1\n",
			"db.slice/a:b.service/cpu.max": "300000 100000\n", "db.slice/a:b.service/memory.max": "2048\n",
		}, Limits{1.5, 2048}},
		"v1 container": {"5:cpuset:/x\n4:cpu,cpuacct:/docker/a\n3:memory:/docker/a\n0::/\n", map[string]string{
			"cpu/cpu.cfs_quota_us": "20000\n", "cpu/cpu.cfs_period_us": "10000\n", "memory/memory.limit_in_bytes": "1024\n",
		}, Limits{2, 1024}},
		"v1 without a limit": {"4:cpu:/a\n3:memory:/a\n", map[string]string{
			"cpu/a/cpu.cfs_quota_us": "-1\n", "cpu/a/cpu.cfs_period_us": "100000\n", "memory/a/memory.limit_in_bytes": "9223372036854771712\n",
		}, machine},
	} {
		files := fstest.MapFS{}
		for file, text := range c.files {
			files[file] = &fstest.MapFile{Data: []byte(text)}
		}
		if got := machine.within(files, c.membership); got != c.want {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
}
