package main

import (
	"io"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/platform/hint"
)

func TestNodeCommandsAreRefusedOnOtherSystems(t *testing.T) {
	for _, line := range append([]string{"demo stop", "restore --host db1"}, nodeCommands...) {
		root := newRoot(stdio{strings.NewReader(""), io.Discard, io.Discard})
		refuseNodeCommands(root)
		root.SetArgs(append(strings.Fields(line), "--unknown"))
		err := root.Execute()
		if strings.Contains(hint.Of(err), "Compose") != strings.HasPrefix(line, "demo") {
			t.Errorf("%s: the hint is %q", line, hint.Of(err))
		}
		if exitCode(err) != exitUsage || !strings.Contains(err.Error(), "needs Linux") {
			t.Errorf("%s: %v", line, err)
		}
	}
}
