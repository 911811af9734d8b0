package telemetry

import (
	"errors"
	"strings"
	"testing"
)

func TestMissingErrorIsNotLoggedAsAHiddenOne(t *testing.T) {
	var out strings.Builder
	log, err := NewLogger(&out, LogOptions{Rewrite: func(string, string) string { return "hidden" }})
	if err != nil {
		t.Fatal(err)
	}
	log.Info("succeeded", KeyError, error(nil))
	log.Info("failed", KeyError, errors.New("a secret"))
	if text := out.String(); !strings.Contains(text, "msg=succeeded\n") || !strings.Contains(text, "msg=failed error=hidden\n") {
		t.Errorf("the log is:\n%s", text)
	}
}
