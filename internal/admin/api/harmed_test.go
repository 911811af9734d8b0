package api

import (
	"slices"
	"strings"
	"testing"
)

func TestDescribeHarmIsCompleteAndSafeForTerminals(t *testing.T) {
	if text := (Harm{}).DescribeHarm(); text != "" {
		t.Errorf("without harm: %q", text)
	}
	session := HarmedSession{User: "用户", Closed: true, Reason: "the lock 'a\n\x1b[2J'"}
	text := Harm{Harmed: slices.Repeat([]HarmedSession{session}, 100)}.DescribeHarm()
	if strings.Count(text, "\n") != 100 || strings.Contains(text, "\x1b") ||
		!strings.HasPrefix(text, "closed: session of 用户") {
		t.Errorf("got %q", text)
	}
}
