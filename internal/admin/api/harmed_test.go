package api

import (
	"slices"
	"strings"
	"testing"
)

func TestDescribeHarmIsShortAndSafeForTerminals(t *testing.T) {
	if text := (Harm{}).DescribeHarm(); text != "" {
		t.Errorf("without harm: %q", text)
	}
	session := HarmedSession{User: "用户", Closed: true, Reason: "the lock 'a\n\x1b[2J'"}
	text := Harm{Harmed: slices.Repeat([]HarmedSession{session}, maxHarmLines+3)}.DescribeHarm()
	if strings.Count(text, "\n") != maxHarmLines+1 || strings.Contains(text, "\x1b") ||
		!strings.HasPrefix(text, "closed: session of 用户") || !strings.HasSuffix(text, "and 3 more\n") {
		t.Errorf("got %q", text)
	}
}
