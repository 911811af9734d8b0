package main

import "testing"

func TestEveryCommandBelongsToHelpGroup(t *testing.T) {
	for _, cmd := range newRoot(stdio{}).Commands() {
		if cmd.GroupID == "" && !cmd.Hidden && cmd.Name() != "version" {
			t.Errorf("phxsql %s is in no group of --help", cmd.Name())
		}
	}
}
