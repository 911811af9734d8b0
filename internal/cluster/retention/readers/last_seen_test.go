package readers

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/replication/binlogserver"
)

// Each member learns the last position of an unregistered tool, and that it was forgotten, although the clocks differ.
func TestPositionsOfToolsSpread(t *testing.T) {
	now, key := time.Now(), toolKey("cdc@%", 7)
	fast, slow := tools{}, tools{}
	exchange := func() {
		fast.merge(slices.Collect(maps.Values(slow)))
		slow.merge(slices.Collect(maps.Values(fast)))
	}
	at := func(position uint64) []binlogserver.Reader {
		return []binlogserver.Reader{{Account: "cdc@%", ServerID: 7, File: "binlog.000001", Position: position}, {Account: "replica@%", Replica: true}}
	}
	fast.observe(now.Add(time.Hour), at(100))
	exchange()
	slow.observe(now, at(200))
	exchange()
	if len(fast) != 1 || fast[key].Position != 200 {
		t.Fatalf("got %+v, want only the tool, at position 200", fast)
	}
	if slow.forget("other", now) || !slow.forget("cdc", now) || slow.forget("cdc", now) {
		t.Error("only the first request with the tool's name must find it")
	}
	exchange()
	if fast[key].File != "" || slow[key].File != "" {
		t.Errorf("the position remains: %+v, %+v", fast, slow)
	}
}

func TestToolWithChangingServerIDDisplacesNoOther(t *testing.T) {
	now, seen := time.Now(), tools{}
	seen.observe(now, []binlogserver.Reader{{Account: "cdc@%", ServerID: 7, File: "binlog.000001"}})
	for id := range uint32(3 * maxTools) {
		seen.observe(now.Add(time.Duration(id)*time.Second), []binlogserver.Reader{{Account: "job@%", ServerID: id, File: "binlog.000002"}})
	}
	if len(seen) != maxTools || seen[toolKey("cdc@%", 7)].File == "" || seen[toolKey("job@%", 3*maxTools-1)].File == "" {
		t.Errorf("%d tools: %+v", len(seen), seen)
	}
}
