package outage

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

// story describes an episode with one character per second. The fault lasts from second 2 to 18.
type story struct {
	// The attempts at the virtual IP and at nodes 1 and 2: '.' succeeds and 'x' fails.
	virtual, first, second string
	// The reports of nodes 1 and 2: '.' has no problem, 'c' names the cause, 'o' has another
	// problem, and '?' gets no response.
	says1, says2 string
}

func (s story) episode() Episode {
	at := func(second int) Span {
		begin := time.Duration(second) * time.Second
		return Span{begin, begin + time.Millisecond}
	}
	fault := Span{2 * time.Second, 18 * time.Second}
	e := Episode{Fault: &fault, Causes: []Cause{{fault, regexp.MustCompile("^full:")}}}
	for node, line := range []string{s.virtual, s.first, s.second} {
		for second, c := range line {
			e.Attempts = append(e.Attempts, Attempt{at(second), node, map[rune]string{'x': "refused"}[c]})
		}
	}
	problems := map[rune][]string{'c': {"other: text", "full: text"}, 'o': {"other: not full: text"}}
	for i, line := range []string{s.says1, s.says2} {
		for second, c := range line {
			e.Reports = append(e.Reports, Report{at(second), i + 1, problems[c], map[rune]string{'?': "timeout"}[c]})
		}
	}
	slices.Reverse(e.Attempts) // attempts overlap, so they end in any order
	return e
}

const (
	fine  = "...................."
	down  = "..xxxxxxxxxxxxxxxx.."
	brief = "..xxxxxxxxxxx......."
	named = "............cccccc.."
	mute  = "..????????????????.."
)

func TestRules(t *testing.T) {
	lingering := ".." + strings.Repeat("c", 47)
	for name, c := range map[string]struct {
		story story
		want  Rule
	}{
		"harmless fault":           {story{fine, fine, fine, fine, fine}, ""},
		"reported outage":          {story{down, down, down, named, named}, ""},
		"outage of ten seconds":    {story{brief, brief, fine, fine, fine}, ""},
		"one node cannot respond":  {story{down, down, down, mute, named}, ""},
		"unreported outage":        {story{down, down, down, fine, fine}, CauseNotReported},
		"one node does not know":   {story{down, down, down, named, fine}, CauseNotReported},
		"late report":              {story{down, down, down, named, ".............ccccc.."}, CauseNotReported},
		"report ends early":        {story{down, down, down, named, "....cccccccccc......"}, CauseNotReported},
		"wrong cause":              {story{down, down, down, named, "....oooooooooooooo.."}, CauseNotReported},
		"no node responds":         {story{down, down, down, mute, mute}, CauseNotReported},
		"no status was requested":  {story{down, down, down, "", ""}, CauseNotReported},
		"address stays":            {story{down, down, fine, named, named}, AddressNotMoved},
		"nodes serve in turn":      {story{down, "..........xxxxxxxx..", "..xxxxxxx...........", named, named}, AddressNotMoved},
		"a node serves only late":  {story{down, down, brief, named, named}, ""},
		"problem before the fault": {story{fine, fine, fine, "o...................", fine}, FalseAlarm},
		"problem clears in time":   {story{fine, fine, fine, lingering, fine}, ""},
		"problem stays":            {story{fine, fine, fine, lingering + "c", fine}, FalseAlarm},
	} {
		var got Rule
		for _, v := range Check(c.story.episode()).Violations {
			got += v.Rule
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestAnyProblemIsFalseWithoutFault(t *testing.T) {
	e := story{fine, fine, fine, fine, named}.episode()
	e.Fault = nil
	if r := Check(e); len(r.Violations) != 1 || r.Violations[0].Rule != FalseAlarm {
		t.Errorf("%+v", r)
	}
}

func TestCauseExplainsOnlyItsOwnPeriod(t *testing.T) {
	e := story{down, down, down, named, named}.episode()
	e.Causes[0].End = 14 * time.Second
	if r := Check(e); len(r.Violations) != 1 || r.Violations[0].Rule != CauseNotReported {
		t.Errorf("%+v", r)
	}
}

func TestDurationsAreMeasured(t *testing.T) {
	r := Check(story{down, down, brief, named + "ccc", named}.episode())
	if r.Outage != 15*time.Second || r.Misplaced != 4*time.Second || r.Cleared != 4*time.Second {
		t.Errorf("%+v", r)
	}
}
