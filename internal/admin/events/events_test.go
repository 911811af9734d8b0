package events

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
	"github.com/google/go-cmp/cmp"

	"github.com/phxsql/phxsql/paxos"
)

var noon = time.Date(2026, 11, 22, 12, 0, 0, 0, time.UTC)

// The data-driven tests in testdata verify the reports that are built from a list of events.
// Commands:
//
//	log          adds one event from the log per line, as KIND key=value...
//	keep         does the same for events that are only on a node's disk
//	accounts     prints the failover reports and the remaining events
//
// The time of an event is at=SECONDS after noon.
func TestFailoverReportScenarios(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		var book Buffer
		next := paxos.Instance(1)
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			switch d.Cmd {
			case "log", "keep":
				return addEvents(t, &book, &next, d)
			case "accounts":
				return formatReports(book.Newest(0))
			}
			t.Fatalf("unknown command %s", d.Cmd)
			return ""
		})
	})
}

func formatReports(list []Event) string {
	var b strings.Builder
	reports, rest := FailoverReports(list)
	for _, a := range reports {
		b.WriteString(a.Text())
	}
	for _, e := range rest {
		fmt.Fprintf(&b, "beside: %s\n", e.Line())
	}
	return b.String()
}

func addEvents(t *testing.T, book *Buffer, next *paxos.Instance, d *datadriven.TestData) string {
	var b strings.Builder
	for line := range strings.Lines(d.Input) {
		e := parse(t, strings.TrimSpace(line))
		if d.Cmd == "log" {
			e.Instance = *next
			*next++
		}
		read, err := Decode(e.Encode(), e.Instance)
		if err != nil {
			t.Fatalf("%s: %v", line, err)
		}
		if diff := cmp.Diff(e, read); diff != "" {
			t.Fatalf("%s changed in an encoding round trip:\n%s", line, diff)
		}
		if !book.Add(read) {
			fmt.Fprintf(&b, "known: %s\n", e.ID)
		}
	}
	fmt.Fprintf(&b, "%d events, %d pending\n", len(book.Newest(0)), len(book.Pending()))
	return b.String()
}

// parse reads an event from a line of this form, in which the reason is the rest of the line:
//
//	KIND id=X node=N epoch=N last_epoch=N peer=N cause=X at=SECONDS alive=SECONDS took=D
//	phase=NAME:D discard=COUNT/GTIDS/CHOSEN/THROUGH/IN_ENGINE reason=TEXT
func parse(t *testing.T, line string) Event {
	head, reason, _ := strings.Cut(line, " reason=")
	words := strings.Fields(head)
	e := Event{Kind: Kind(words[0]), ID: line, At: noon, Reason: reason}
	for _, w := range words[1:] {
		key, v, _ := strings.Cut(w, "=")
		var err error
		switch key {
		case "id":
			e.ID = v
		case "node":
			_, err = fmt.Sscan(v, &e.Node)
		case "peer":
			_, err = fmt.Sscan(v, &e.Peer)
		case "epoch":
			_, err = fmt.Sscan(v, &e.Epoch)
		case "last_epoch":
			_, err = fmt.Sscan(v, &e.LastEpoch)
		case "cause":
			e.Cause = Cause(v)
		case "at":
			var s float64
			_, err = fmt.Sscan(v, &s)
			e.At = noon.Add(time.Duration(s * float64(time.Second)))
		case "alive":
			var s float64
			_, err = fmt.Sscan(v, &s)
			e.LastAlive = noon.Add(time.Duration(s * float64(time.Second)))
		case "took":
			e.Took, err = time.ParseDuration(v)
		case "phase":
			name, took, _ := strings.Cut(v, ":")
			p := Phase{Name: name}
			p.Took, err = time.ParseDuration(took)
			e.Phases = append(e.Phases, p)
		case "discard":
			dc := &Discard{AckKnown: true, EngineKnown: true, Evidence: "discarded/7"}
			_, err = fmt.Sscanf(strings.ReplaceAll(v, "/", " "), "%d %s %d %d %d", &dc.Count, &dc.GTIDs, &dc.Chosen, &dc.Through, &dc.InEngine)
			e.Discard = dc
		default:
			t.Fatalf("%s: unknown key %s", line, key)
		}
		if err != nil {
			t.Fatalf("%s: %v", line, err)
		}
	}
	return e
}

func TestEncodeTruncatesLargeEvents(t *testing.T) {
	e := Event{
		ID: ID(3, strings.Repeat("b", 99), 1), At: noon, Node: 3, Kind: Discarded, Reason: strings.Repeat("r", 1<<20),
		Phases:  make([]Phase, 1000),
		Discard: &Discard{GTIDs: strings.Repeat("g", 1<<20), Evidence: strings.Repeat("e", 1<<20)},
	}
	b := e.Encode()
	if len(b) > MaxEventSize {
		t.Fatalf("an event of %d bytes", len(b))
	}
	if _, err := Decode(b, 1); err != nil {
		t.Fatal(err)
	}
	if len(e.Phases) != 1000 || len(e.Discard.GTIDs) != 1<<20 {
		t.Error("Encode truncated the caller's event")
	}
}

func TestDecodeRejectsInvalidEvents(t *testing.T) {
	for _, bad := range []string{"", "{", "[]", `{"id":"x"}`, `{"id":"x","node":1}`, `{"id":"x","node":1,"kind":"` + strings.Repeat("k", MaxEventSize) + `"}`} {
		if e, err := Decode([]byte(bad), 1); err == nil {
			t.Errorf("%.40q was decoded as %+v", bad, e)
		}
	}
	// Unknown fields and kinds from a later release are accepted.
	if _, err := Decode([]byte(`{"id":"x","node":1,"kind":"of tomorrow","colour":"blue"}`), 1); err != nil {
		t.Error(err)
	}
}

func TestBufferKeepsOnlyNewestEvents(t *testing.T) {
	var b Buffer
	for n := range 2 * MaxRetained {
		b.Add(Event{ID: fmt.Sprint("log", n), Node: 1, Kind: MasterStarted, Instance: paxos.Instance(n + 1)})
		b.Add(Event{ID: fmt.Sprint("disk", n), Node: 1, Kind: MasterStarted})
	}
	all := b.Newest(0)
	if len(all) != 2*MaxRetained || len(b.ids) != 2*MaxRetained || all[0].Instance != MaxRetained+1 || all[MaxRetained-1].Instance != 2*MaxRetained {
		t.Errorf("%d events, the first at %d, %d ids", len(all), all[0].Instance, len(b.ids))
	}
	if last := b.Newest(3); len(last) != 3 || last[2].ID != fmt.Sprint("disk", 2*MaxRetained-1) {
		t.Errorf("the newest are %+v", last)
	}
}

func FuzzDecode(f *testing.F) {
	f.Add([]byte(`{"id":"x","node":1,"kind":"began","phases":[{"name":"a","took_ns":1}],"discard":{"count":1}}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		if e, err := Decode(b, 1); err == nil {
			_ = e.Line()
			_ = formatReports([]Event{e})
		}
	})
}
