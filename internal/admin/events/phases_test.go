package events

import (
	"slices"
	"strings"
	"testing"
	"time"
)

func TestPhasesAreTrimmedToOutageDurationWhenMasterIsReelected(t *testing.T) {
	began := Event{
		Kind: MasterStarted, Node: 2, Peer: 2, Epoch: 3, LastEpoch: 2, At: time.Unix(1000, 0), Took: 18 * time.Second,
		Phases: []Phase{{"detected", time.Second}, {"elected", 110 * time.Second}, {"gate_open", time.Second}},
	}
	a := buildReport(began, Event{Node: 2, Epoch: 2}, nil, map[string]bool{})
	if want := []Phase{{"elected", 17 * time.Second}, {"gate_open", time.Second}}; !slices.Equal(a.Phases, want) {
		t.Errorf("got %v, want %v", a.Phases, want)
	}
	if text := a.Text(); strings.Contains(text, "has not returned") {
		t.Errorf("the master is described as absent:\n%s", text)
	}
}

func TestFirstJoinIsNotReportedAsRebuild(t *testing.T) {
	e := Event{Node: 4, Kind: Rebuilt, Cause: CauseJoined, Reason: "verified", Instance: 1}
	if got := e.Line(); got != "node 4 joined: verified" {
		t.Error(got)
	}
}

func TestOutageIncludesRecoveryPhase(t *testing.T) {
	at := time.Unix(1000, 0)
	reports, _ := FailoverReports([]Event{
		{ID: "a", Kind: MasterStarted, Node: 2, Peer: 1, Epoch: 2, LastEpoch: 1, At: at, Took: time.Second, Phases: []Phase{{"elected", time.Second}}},
		{ID: "b", Kind: FirstCommit, Node: 2, Epoch: 2, Took: 5 * time.Second, Phases: []Phase{{PhaseRecovery, 2 * time.Second}}},
	})
	r := reports[0]
	if r.Took != 3*time.Second || total(r.Phases) != r.Took || r.At.Sub(r.OutageStart) != r.Took || r.FirstCommit != 3*time.Second {
		t.Errorf("%+v", r)
	}
}
