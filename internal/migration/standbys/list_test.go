package standbys

import (
	"strconv"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/replication/binlogserver"
)

func TestWritesWaitForEachStandbyAfterAnOutage(t *testing.T) {
	for story, refuses := range map[string]bool{
		"outage":                           false,
		"a:replicates":                     false,
		"a:replicates outage":              true,
		"a:replicates outage a:replicates": false,
		"a:replicates b:replicates outage a:replicates":   true,
		"a:replicates outage b:leaves":                    true,
		"a:replicates outage a:leaves":                    false,
		"a:replicates a:leaves outage":                    false,
		"a:replicates outage dismiss":                     false,
		"a:replicates outage dismiss outage":              false,
		"a:replicates outage dismiss a:replicates outage": true,
	} {
		var l list
		for step := range strings.FieldsSeq(story) {
			switch step {
			case "outage":
				unrecorded := l.refusesWrites(false)
				l = l.moved(replicating, awaited)
				if l.refusesWrites(true) != unrecorded {
					t.Errorf("%s: recording the outage changes the decision", story)
				}
			case "dismiss":
				l = l.moved(awaited, dismissed)
			default:
				id, event, _ := strings.Cut(step, ":")
				l, _ = l.after(binlogserver.StandbyReport{Cluster: id, Event: binlogserver.StandbyEvent(event)})
			}
		}
		if l.refusesWrites(true) != refuses {
			t.Errorf("%s: writes are refused: %v", story, !refuses)
		}
	}
}

func TestOnlyADismissedStandbyMakesRoom(t *testing.T) {
	l := list{}
	for i := range maxStandbys {
		l[strconv.Itoa(i)] = awaited
	}
	report := binlogserver.StandbyReport{Cluster: "new", Event: binlogserver.StandbyReplicates}
	if _, err := l.after(report); err == nil {
		t.Error("a full list accepts a standby")
	}
	l["7"] = dismissed
	if next, err := l.after(report); err != nil || len(next) != maxStandbys || next["7"] != "" {
		t.Errorf("%d standbys, %v", len(next), err)
	}
}
