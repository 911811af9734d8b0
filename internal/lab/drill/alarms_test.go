package drill

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestCriticalMessagesAreFoundInAgentLog(t *testing.T) {
	path := filepath.Join(t.TempDir(), "node1.log")
	text := `time=1 level=INFO msg="gate opened" node=1
time=2 level=ERROR msg="rolled back transactions that may have been acknowledged" node=1 gtids=a:1
time=3 level=INFO msg=restore node=1 reason="the server holds transactions that the log does not"
time=4 level=INFO msg=restore node=1 reason="the server holds transactions that the log does not"
time=5 level=WARN msg="request failed" err="panic: is part of a text"
panic: agent: the gate is open without a lease

goroutine 1 [running]:
`
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	none := func(string, string) bool { return false }
	found, err := findAlarms(path, none)
	if err != nil || len(found) != 3 || !strings.HasPrefix(found[0], "time=2") || !strings.HasPrefix(found[1], "time=3") ||
		!strings.HasPrefix(found[2], "panic: agent") {
		t.Errorf("found %q: %v", found, err)
	}
	if _, err := findAlarms(path+".gone", none); err == nil {
		t.Error("no error for a missing log")
	}
}

func TestDrillToleratesDataRestoredMessageOnlyAfterDataFault(t *testing.T) {
	for family, want := range map[string]bool{"": false, familyData: true} {
		r := &run{verdict: &Verdict{Faults: []FaultRecord{{Family: family}}}}
		for _, alarm := range alarms {
			if got := r.explained(&Node{}, alarm, alarm); got != (want && alarm == alarmRestored) {
				t.Errorf("%q after faults of family %q: explained: %v", alarm, family, got)
			}
		}
	}
}

func TestDrillToleratesStoppedReplicationOnlyIfFullDiskCausedIt(t *testing.T) {
	const full, missing = "apply: error 1114: The table 't' is full", "apply: error 1032: Can't find record in 't'"
	r := &run{verdict: &Verdict{Faults: []FaultRecord{{Family: familyDisk}}}}
	for _, c := range []struct {
		wasFull bool
		line    string
		want    bool
	}{{true, full, true}, {true, missing, false}, {false, full, false}, {true, "errno=3675", true}, {true, "errno=11140", false}} {
		if got := r.explained(&Node{dataWasFull: c.wasFull}, alarmStopped, c.line); got != c.want {
			t.Errorf("%+v: explained: %v", c, got)
		}
	}
}

// A drill detects violated guarantees by searching the agents' logs for the messages in the
// variable alarms. Each message must occur in the agent's source code, or the search could never
// find it.
func TestCriticalLogMessagesExistInSource(t *testing.T) {
	found := map[string]bool{}
	err := filepath.WalkDir("../..", func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && d.Name() == "drill" {
			return fs.SkipDir
		}
		if !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return nil
		}
		text, err := os.ReadFile(path)
		for _, a := range alarms {
			found[a] = found[a] || strings.Contains(string(text), `"`+a+`"`)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, a := range alarms {
		if !found[a] {
			t.Errorf("no source file contains %q", a)
		}
	}
}
