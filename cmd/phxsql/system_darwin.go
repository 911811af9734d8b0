package main

import "github.com/spf13/cobra"

// The commands that run nodes are not built for macOS. refuseNodeCommands completes these placeholders.

func serverCommand(stdio) *cobra.Command { return group("server", "") }

func joinCommand(stdio) *cobra.Command { return group("join", "") }

func demoCommand(stdio) *cobra.Command { return group("demo", "") }

func drillCommand(stdio) *cobra.Command {
	return group("drill", "", group("environment", ""), group("soak", ""))
}
