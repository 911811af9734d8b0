package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"runtime"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/platform/display"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

// The exit codes.
const (
	exitDone        = 0
	exitFailed      = 1
	exitUsage       = 2
	exitUnreachable = 3
	exitUnhealthy   = 4
)

// stdio holds the standard streams of a command.
type stdio struct {
	in       io.Reader
	out, err io.Writer
}

// exitError exits the program with the given code, without a message.
type exitError struct{ code int }

func (e *exitError) Error() string { return fmt.Sprintf("exit %d", e.code) }

// run executes one command line and returns the exit code.
func run(ctx context.Context, args []string, io stdio) int {
	io.out, io.err = escaper{io.out}, escaper{io.err}
	root := newRoot(io)
	root.SetArgs(append([]string{}, args...)) // never pass nil, because cobra would then use os.Args
	root.SetIn(io.in)
	root.SetOut(io.out)
	root.SetErr(io.err)
	err := root.ExecuteContext(ctx)
	if err == nil {
		return exitDone
	}
	if exit, ok := errors.AsType[*exitError](err); ok {
		return exit.code
	}
	printError(io.err, err)
	return exitCode(err)
}

func exitCode(err error) int {
	var faults config.Faults
	var refused *api.Error
	switch {
	case hint.IsUsage(err), errors.As(err, &faults):
		return exitUsage
	case errors.As(err, &refused) && refused.Status == 0:
		return exitUnreachable
	}
	return exitFailed
}

// printError writes an error as "error: ...", followed by its hint on a separate line.
func printError(w io.Writer, err error) {
	reason, remedy := hint.Split(err)
	fmt.Fprintf(w, "error: %s\n", display.ErrorText(reason))
	if remedy != "" {
		fmt.Fprintf(w, "hint: %s\n", remedy)
	}
}

func newRoot(io stdio) *cobra.Command {
	root := &cobra.Command{
		Use:   "phxsql",
		Short: "A highly available, strongly consistent MySQL cluster",
		Long: `PhxSQL runs a cluster of unmodified MySQL servers. One master accepts writes, every commit is
durable on a majority of the members before it is acknowledged, and failover is automatic.

To try it, run 'phxsql demo'.`,
		Version:       versionLine(),
		SilenceErrors: true,
		SilenceUsage:  true,
		Args:          noArgs,
		RunE:          func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
		// Check for conflicting flags here, so that a conflict is reported as a usage error.
		// Cobra's own check runs later, and returns an ordinary error.
		PersistentPreRunE: func(cmd *cobra.Command, _ []string) error { return usageError(cmd, cmd.ValidateFlagGroups()) },
	}
	root.CompletionOptions.HiddenDefaultCmd = true
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		if args := cmd.Flags().Args(); cmd.HasAvailableSubCommands() && len(args) > 0 && cmd.ValidateArgs(args) != nil {
			return cmd.ValidateArgs(args) // the flag belongs to a command that does not exist
		}
		if err.Error() == "unknown flag: --json" && cmd.Flags().Lookup("output") != nil {
			return hint.Usage(err.Error(), "use -o json")
		}
		return usageError(cmd, err)
	})
	help := root.HelpFunc()
	root.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		showAsSwitches(cmd.Flags())
		help(cmd, args)
	})
	root.SetVersionTemplate("{{.Version}}\n")
	group := func(title string, commands ...*cobra.Command) {
		root.AddGroup(&cobra.Group{ID: title, Title: title + ":"})
		for _, cmd := range commands {
			cmd.GroupID = title
			root.AddCommand(cmd)
		}
	}
	group("Evaluation", demoCommand(io), drillCommand(io))
	group("Installation", deployCommand(io), setupCommand(io), engineCommand(io), serverCommand(io), initCommand(io), joinCommand(io))
	group("Monitoring", statusCommand(io), consoleCommand(io), topCommand(io), slowLogCommand(io), tablesCommand(io), whyCommand(io),
		eventsCommand(io), alertCommand(io), sessionsCommand(io), readersCommand(io), checkConsistencyCommand(io), orphansCommand(io), diagnoseCommand(io))
	group("Cluster administration", switchoverCommand(io), memberCommand(io), configCommand(io), ruleCommand(io),
		rollingRestartCommand(io), maintenanceCommand(io), operationCommand(io), pauseCommand(io), resumeCommand(io), readOnlyCommand(io))
	group("Security", accountsCommand(io), tokenCommand(io), secretCommand(io), caCommand(io), encryptionCommand(io), accessLogCommand(io))
	group("Backup, recovery and migration", backupCommand(io), restoreCommand(io), logCommand(io),
		undoCommand(io), promoteCommand(io), recoverCommand(io), forkCommand(io), standbyCommand(io), importCommand(io))
	root.AddCommand(versionCommand(io), deployHostCommand(io))
	addManCommand(root, io)
	if runtime.GOOS != "linux" {
		refuseNodeCommands(root)
	}
	for _, noun := range []string{"account", "alert", "backup", "member", "reader", "rule", "session", "token"} {
		commandAt(root, noun).Aliases = []string{noun + "s"}
	}
	return root
}

// usageError converts an error from one of cobra's checks to a usage error. It returns nil for nil.
func usageError(cmd *cobra.Command, err error) error {
	if err == nil {
		return nil
	}
	return hint.Usage(err.Error(), "see '"+cmd.CommandPath()+" --help'")
}

// checkArgs wraps one of cobra's argument checks, so that it returns a usage error.
func checkArgs(check cobra.PositionalArgs) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error { return usageError(cmd, check(cmd, args)) }
}

// missingCommands holds hints for commands that users often try, but that do not exist. Suggesting
// the command with the most similar spelling would be misleading in these cases.
var missingCommands = map[string]string{
	"phxsql config get":     "did you mean 'phxsql config show'?",
	"phxsql logs":           "'phxsql events' shows a node's recent messages, and 'journalctl -u phxsql' all of them",
	"phxsql audit-log":      "did you mean 'phxsql access-log'? 'phxsql check-consistency' compares the members' data",
	"phxsql audit":          "did you mean 'phxsql access-log'? 'phxsql check-consistency' compares the members' data",
	"phxsql log slow":       "did you mean 'phxsql slow-log'?",
	"phxsql start":          "start a node with 'systemctl start phxsql' or 'phxsql server', and the demo with 'phxsql demo'",
	"phxsql stop":           "stop a node with 'systemctl stop phxsql', and the demo with 'phxsql demo stop'",
	"phxsql standby status": "did you mean 'phxsql import status'?",
	"phxsql restart":        "'phxsql member restart MEMBER' restarts one member, and 'phxsql rolling-restart' all of them",
}

// noArgs rejects any argument, and suggests the command that the user may have meant.
func noArgs(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	cmd.SuggestionsMinimumDistance = 2
	next := "see '" + cmd.CommandPath() + " --help'"
	if s := cmd.SuggestionsFor(args[0]); len(s) > 0 {
		next = "did you mean '" + cmd.CommandPath() + " " + s[0] + "'?"
	}
	if known, ok := missingCommands[cmd.CommandPath()+" "+args[0]]; ok {
		next = known
	}
	if cmd.Name() == "switchover" {
		next = "did you mean '" + cmd.CommandPath() + " --to " + args[0] + "'?"
	}
	if cmd.HasAvailableSubCommands() {
		return hint.Usage(fmt.Sprintf("%s has no command %q", cmd.CommandPath(), args[0]), next)
	}
	return hint.Usage(fmt.Sprintf("%s takes no arguments, but got %q", cmd.CommandPath(), args[0]), next)
}

// oneArg requires exactly one argument.
func oneArg(cmd *cobra.Command, args []string) error {
	if len(args) == 1 {
		return nil
	}
	return hint.Usage(fmt.Sprintf("%s takes one argument, not %d", cmd.CommandPath(), len(args)), "usage: "+cmd.UseLine())
}

// group returns a command that only groups the given subcommands. Run by itself, it prints its
// help.
func group(use, short string, sub ...*cobra.Command) *cobra.Command {
	cmd := &cobra.Command{
		Use: use, Short: short, Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(sub...)
	return cmd
}

// collection returns a group with the subcommands list and sub. Run by itself, the group runs list.
func collection(noun, short string, list *cobra.Command, sub ...*cobra.Command) *cobra.Command {
	cmd := new(*list) // shares its flags and its action with list
	cmd.Use = noun + strings.TrimPrefix(list.Use, list.Name())
	cmd.Short = short
	cmd.Long = short + ". Without a subcommand, this is 'phxsql " + noun + " list'."
	cmd.Example = ""
	cmd.AddCommand(append(sub, list)...)
	return cmd
}

// commandAt returns the command with a path such as "member add". It panics if there is none.
func commandAt(cmd *cobra.Command, path string) *cobra.Command {
	for name := range strings.FieldsSeq(path) {
		i := slices.IndexFunc(cmd.Commands(), func(sub *cobra.Command) bool { return sub.Name() == name })
		if i < 0 {
			panic("phxsql has no command " + path)
		}
		cmd = cmd.Commands()[i]
	}
	return cmd
}
