package main

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/platform/hint"
)

// nodeCommands lists the commands that run MySQL or use a node's files, and thus need Linux.
var nodeCommands = []string{
	"demo", "drill", "engine exec", "engine fetch", "engine pack", "engine path",
	"fork", "join", "member move", "recover-quorum", "restore", "server", "setup",
}

// refuseNodeCommands hides the nodeCommands, and makes them fail with any arguments.
func refuseNodeCommands(root *cobra.Command) {
	for _, path := range nodeCommands {
		refuseCommand(commandAt(root, path))
	}
	root.Long = strings.Replace(root.Long, "'phxsql demo'", "'phxsql demo' on Linux", 1)
}

func refuseCommand(cmd *cobra.Command) {
	cmd.Hidden = true
	cmd.DisableFlagParsing = true
	cmd.Args = func(cmd *cobra.Command, _ []string) error {
		remedy := "run it on a host; 'phxsql deploy' manages hosts from this machine"
		if strings.HasPrefix(cmd.CommandPath(), "phxsql demo") {
			remedy = "run three nodes in containers with the Compose file; see docs/deploy/compose.md"
		}
		return hint.Usage("'"+cmd.CommandPath()+"' needs Linux", remedy)
	}
	for _, sub := range cmd.Commands() {
		refuseCommand(sub)
	}
}
