package main

import (
	"io"
	"strings"
	"testing"
)

func TestNodeCommandsAreRefusedOnOtherSystems(t *testing.T) {
	for _, line := range append([]string{"demo stop", "restore --host db1"}, nodeCommands...) {
		root := newRoot(stdio{strings.NewReader(""), io.Discard, io.Discard})
		refuseNodeCommands(root)
		root.SetArgs(append(strings.Fields(line), "--unknown"))
		if err := root.Execute(); exitCode(err) != exitUsage || !strings.Contains(err.Error(), "needs Linux") {
			t.Errorf("%s: %v", line, err)
		}
	}
}
