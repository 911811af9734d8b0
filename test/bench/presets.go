package main

import (
	"flag"
	"fmt"
	"strings"
)

const presetHelp = `a set of flags, which other flags override:
  local      loopback and the machine's own disk
  slow-disk  1 ms added to each sync
  slow-sync  10 ms added to each sync, which shows how many syncs a commit waits for
  zones      a cloud's zones: 1 ms added to each sync, and a round trip of 1 ms between nodes
  latency    the same at a fixed, moderate rate
  distant    a round trip of 3.5 ms between nodes
  quota      half a core for each node, as on separate machines
  backlog    the rate at which a follower catches up`

// presets are named sets of flag values. The published figures are measured with these presets.
var presets = map[string]string{
	"local":     "tests=oltp_insert,oltp_write_only threads=1,16,64",
	"slow-disk": "tests=oltp_insert,oltp_write_only threads=1,64 sync-delay=1ms",
	"slow-sync": "tests=oltp_insert threads=1,8,32 sync-delay=10ms",
	"zones":     "tests=oltp_insert,oltp_write_only,oltp_read_write threads=1,8 sync-delay=1ms round-trip=1ms",
	"latency":   "tests=oltp_insert:rate=100,oltp_write_only:rate=50,oltp_read_write:rate=30 threads=8 sync-delay=1ms round-trip=1ms",
	"distant":   "tests=oltp_insert,oltp_read_write threads=200,500 round-trip=3.5ms",
	"quota":     "tests=oltp_insert,oltp_write_only threads=16,64 cores=0.5",
	"backlog":   "tests=oltp_insert,oltp_write_only threads=64 backlog=20000",
}

// applyPreset sets the flags of a preset, except for flags that were given on the command line.
func applyPreset(name string) error {
	values, ok := presets[name]
	if !ok {
		return fmt.Errorf("read flags: unknown preset %q", name)
	}
	return setDefaults("systems=phxsql,semisync-lax " + values)
}

// setDefaults sets the flags that have not been set yet. The values are NAME=VALUE, separated by
// spaces.
func setDefaults(values string) error {
	given := map[string]bool{}
	flag.Visit(func(f *flag.Flag) { given[f.Name] = true })
	for pair := range strings.FieldsSeq(values) {
		if name, value, _ := strings.Cut(pair, "="); !given[name] {
			if err := flag.Set(name, value); err != nil {
				return err
			}
		}
	}
	return nil
}
