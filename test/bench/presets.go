package main

import (
	"flag"
	"fmt"
	"strings"
)

const presetHelp = `a set of flags, which other flags override:
  local      loopback and the machine's own disk
  slow-disk  1 ms added to each sync
  distant    a round trip of 3.5 ms between nodes
  quota      half a core for each node, as on separate machines
  backlog    the rate at which a follower catches up`

// presets are named sets of flag values. The published figures are measured with these presets.
var presets = map[string]string{
	"local":     "tests=oltp_insert,oltp_write_only threads=1,16,64",
	"slow-disk": "tests=oltp_insert,oltp_write_only threads=1,64 sync-delay=1ms",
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
