package retention

import (
	"testing"

	"pgregory.net/rapid"

	"github.com/phxsql/phxsql/internal/admin/config"
)

const mib, gib = 1 << 20, 1 << 30

func TestLogSizeLimitsDependOnConfigAndDiskSize(t *testing.T) {
	auto := config.Default().Log
	for name, c := range map[string]struct {
		log  config.Log
		use  usage
		want budget
	}{
		"small volume":     {auto, usage{size: gib, free: 800 * mib, data: 200 * mib}, budget{limit: 256 * mib, keep: 128 * mib, history: 128 * mib}},
		"volume has grown": {auto, usage{size: 20 * gib, free: 19 * gib, data: 200 * mib}, budget{limit: 5 * gib, keep: 256 * mib, history: 2560 * mib}},
		"large volume":     {auto, usage{size: 4000 * gib, free: 3000 * gib}, budget{limit: 32 * gib, keep: 256 * mib, history: 16 * gib}},
		"unknown volume":   {auto, usage{}, budget{limit: 8 * gib, keep: 256 * mib, history: 4 * gib}},
		"space for a copy": {auto, usage{size: 20 * gib, free: 11 * gib, data: 9 * gib}, budget{limit: 5 * gib, keep: 256 * mib, history: 256 * mib}},
		"large keep":       {config.Log{Keep: 4 * gib}, usage{size: 20 * gib, free: 19 * gib}, budget{limit: 8 * gib, keep: 4 * gib, history: 4 * gib}},
		"configured limit": {config.Log{Keep: mib, Limit: 16 * mib},
			usage{size: 20 * gib, free: 19 * gib}, budget{limit: 16 * mib, keep: mib, history: 8 * mib}},
		"limit exceeds volume": {config.Log{Keep: 256 * mib, Limit: 8 * gib},
			usage{size: gib, free: 256 * mib, log: 512 * mib, values: 500 * mib}, budget{512 * mib, 256 * mib, 256 * mib, true}},
		"large data": {auto, usage{size: 5000 * gib, free: 3000 * gib, data: 2000 * gib, clone: 2000 * gib},
			budget{limit: 400 * gib, keep: 256 * mib, history: 200 * gib}},
		"large data on another volume": {auto, usage{size: 1000 * gib, free: 1000 * gib, clone: 2000 * gib},
			budget{limit: 250 * gib, keep: 256 * mib, history: 125 * gib}},
		"small transactions": {auto, usage{size: 8 * gib, free: 6 * gib, log: gib + segment, values: 128 * mib},
			budget{limit: 2 * gib, keep: 128 * mib, history: 128 * mib}},
	} {
		if got := budgetFor(c.log, c.use); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

// With any configuration, a log that grows to its limit still leaves free space on the volume.
func TestLogSizeLimitLeavesFreeDiskSpace(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		u := usage{size: rapid.Int64Range(gib, 1000*gib).Draw(t, "size")}
		u.data = rapid.Int64Range(0, u.size-512*mib).Draw(t, "data")
		u.log = rapid.Int64Range(0, u.size-u.data).Draw(t, "log")
		u.free, u.values = u.size-u.data-u.log, rapid.Int64Range(0, u.log).Draw(t, "values")
		c := config.Log{Keep: config.Size(rapid.Int64Range(mib, 100*gib).Draw(t, "keep"))}
		c.Limit = c.Keep * config.Size(rapid.SampledFrom([]int{0, 2, 32}).Draw(t, "limit"))
		if b := budgetFor(c, u); u.data+b.limit+minReserve > u.size || b.keep > b.history || b.history > b.limit/2+1 {
			t.Fatalf("%+v", b)
		}
	})
}
