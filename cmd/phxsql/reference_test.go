package main

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/harness/golden"
)

const (
	// generatedMark separates the introduction of a reference page from its generated part.
	generatedMark = "<!-- The rest is generated: go test ./cmd/phxsql -run Reference -update -->\n"
	pageWidth     = 100
)

func TestCommandReferenceIsCurrent(t *testing.T) {
	compareReference(t, "docs/reference/commands.md", commandReference())
}

func TestConfigurationReferenceIsCurrent(t *testing.T) {
	compareReference(t, "docs/reference/configuration.md", configurationReference(t))
}

func compareReference(t *testing.T, page, generated string) {
	t.Helper()
	intro, _, ok := strings.Cut(readPage(t, page), generatedMark)
	if !ok {
		t.Fatalf("%s lacks the line %s", page, generatedMark)
	}
	golden.CompareFile(t, repository+page, intro+generatedMark+generated)
}

// commonFlags are the sets of flags that most commands accept. A command has a set if it has its first flag.
var commonFlags = [][]string{{"addr", "config", "token-file"}, {"output"}}

// commandReference generates the command reference: an index, the common flags, and a description of
// each command. The commands are grouped as in --help.
func commandReference() string {
	var index, body strings.Builder
	index.WriteString("\n## Commands\n\n| Group | Commands |\n| --- | --- |\n")
	root := newRoot(stdio{})
	for _, g := range append(root.Groups(), &cobra.Group{Title: "Other commands"}) {
		title := strings.TrimSuffix(g.Title, ":")
		fmt.Fprintf(&body, "\n## %s\n", title)
		var links []string
		described := describedFlags{}
		for _, cmd := range subcommands(root) {
			if cmd.GroupID == g.ID {
				links = append(links, commandLink(cmd))
				describeCommand(&body, cmd, described)
			}
		}
		fmt.Fprintf(&index, "| %s | %s |\n", title, strings.Join(links, ", "))
	}
	return index.String() + describeCommonFlags(root) + body.String()
}

func subcommands(cmd *cobra.Command) []*cobra.Command {
	return slices.DeleteFunc(slices.Clone(cmd.Commands()), func(sub *cobra.Command) bool { return sub.Hidden })
}

func commandCode(cmd *cobra.Command) string {
	return "`" + strings.TrimPrefix(cmd.CommandPath(), "phxsql ") + "`"
}

// commandLink links to a command's section, or else to that of its first subcommand.
func commandLink(cmd *cobra.Command) string {
	section := cmd
	if onlyGroups(cmd) {
		section = subcommands(cmd)[0]
	}
	return fmt.Sprintf("[%s](#%s)", commandCode(cmd), strings.ReplaceAll(section.CommandPath(), " ", "-"))
}

// onlyGroups reports whether a command needs no section, because those of its subcommands say everything.
func onlyGroups(cmd *cobra.Command) bool {
	runsList := strings.HasSuffix(cmd.Long, "this is '"+cmd.CommandPath()+" list'.")
	return runsList || (cmd.HasAvailableSubCommands() && cmd.Long == "" && !cmd.HasAvailableLocalFlags())
}

func describeCommonFlags(root *cobra.Command) string {
	var w strings.Builder
	w.WriteString("\n## Common flags\n")
	status := statusCommand(stdio{})
	showAsSwitches(status.Flags())
	for _, names := range commonFlags {
		var set pflag.FlagSet
		for _, name := range names {
			set.AddFlag(status.Flag(name))
		}
		without, _ := commandsWithout(root, names[0])
		scope := wrap("For all commands except "+strings.Join(without, ", ")+":", "")
		fmt.Fprintf(&w, "\n%s\n```text\n%s```\n", scope, set.FlagUsagesWrapped(pageWidth))
	}
	return w.String()
}

// commandsWithout names the commands in a tree that lack a flag. If all do, it names only the top one.
func commandsWithout(cmd *cobra.Command, flag string) (names []string, all bool) {
	all = cmd.Flag(flag) == nil
	for _, sub := range subcommands(cmd) {
		subNames, subAll := commandsWithout(sub, flag)
		names = append(names, subNames...)
		all = all && subAll
	}
	if all {
		return []string{commandCode(cmd)}, true
	}
	return names, false
}

// describeCommand writes the sections of a command and its subcommands.
func describeCommand(w *strings.Builder, cmd *cobra.Command, described describedFlags) {
	if !onlyGroups(cmd) {
		fmt.Fprintf(w, "\n### %s\n\n%s", cmd.CommandPath(), markdown(cmp.Or(cmd.Long, cmd.Short+".")))
		describeUsage(w, cmd, described)
	}
	if cmd.Example != "" {
		fmt.Fprintf(w, "\n```sh%s\n```\n", strings.ReplaceAll("\n"+cmd.Example, "\n  ", "\n"))
	}
	for _, sub := range subcommands(cmd) {
		describeCommand(w, sub, described)
	}
}

// describeUsage writes a command's arguments and flags. For flags that an earlier command shares, it refers to that one.
func describeUsage(w *strings.Builder, cmd *cobra.Command, described describedFlags) {
	flags := specificFlags(cmd)
	earlier, shared := described.closest(flags)
	own := &cobra.Command{}
	own.Flags().SortFlags = false
	for _, f := range flags {
		if !slices.Contains(shared, flagCode(f)) {
			own.Flags().AddFlag(f)
			described[flagText(f)] = append(described[flagText(f)], cmd)
		}
	}
	usage := flagUsages(own, pageWidth)
	if cmd.Use != cmd.Name() {
		usage = wrap(cmd.Parent().CommandPath()+" "+cmd.Use, "    ") + "\n" + usage
	}
	if usage != "" {
		fmt.Fprintf(w, "\n```text\n%s\n```\n", strings.Trim(usage, "\n"))
	}
	if earlier != nil {
		w.WriteString("\n" + wrap("Flags as for "+commandLink(earlier)+": "+strings.Join(shared, ", ")+".", ""))
	}
}

// specificFlags returns the flags in a command's help, except the common ones.
func specificFlags(cmd *cobra.Command) []*pflag.Flag {
	var common []string
	for _, names := range commonFlags {
		if cmd.Flag(names[0]) != nil {
			common = append(common, names...)
		}
	}
	cmd.Flags().AddFlagSet(cmd.PersistentFlags())
	cmd.Flags().AddFlagSet(cmd.InheritedFlags())
	var flags []*pflag.Flag
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if !f.Hidden && !slices.Contains(common, f.Name) {
			flags = append(flags, f)
		}
	})
	return flags
}

func flagCode(f *pflag.Flag) string {
	return "`--" + f.Name + "`"
}

func flagText(f *pflag.Flag) string {
	var set pflag.FlagSet
	set.AddFlag(f)
	return set.FlagUsages()
}

// describedFlags maps the help text of a flag to the commands whose sections have it.
type describedFlags map[string][]*cobra.Command

// closest returns the command whose section describes the most of these flags, and their names.
// It returns nil for a single flag among others, which is not worth a reference.
func (d describedFlags) closest(flags []*pflag.Flag) (*cobra.Command, []string) {
	var best *cobra.Command
	shared := map[*cobra.Command][]string{}
	for _, f := range flags {
		for _, cmd := range d[flagText(f)] {
			shared[cmd] = append(shared[cmd], flagCode(f))
			if len(shared[cmd]) > len(shared[best]) {
				best = cmd
			}
		}
	}
	if len(shared[best]) == 1 && len(flags) > 1 {
		return nil, nil
	}
	return best, shared[best]
}

// configurationReference generates the configuration reference. Each key's description and default
// value come from the sample configuration; see TestSampleEqualsDefaults.
func configurationReference(t *testing.T) string {
	var w strings.Builder
	for _, e := range config.SampleEntries() {
		switch {
		case e.Comment == "":
			t.Errorf("the sample has no comment for %s.%s", e.Section, e.Name)
		case e.Name == "":
			text, example, ok := strings.Cut(e.Comment, "Example:\n")
			fmt.Fprintf(&w, "\n## `[%s]`\n\n%s", e.Section, markdown(text))
			if ok {
				fmt.Fprintf(&w, "\n```toml\n[%s]%s```\n", e.Section, strings.ReplaceAll("\n"+example, "\n  ", "\n"))
			}
		default:
			describeKey(&w, e.Section+"."+e.Name, e.Value, e.Comment)
		}
	}
	return w.String()
}

func describeKey(w *strings.Builder, key, value, comment string) {
	facts := "Default: `" + value + "`."
	if key == "node.id" {
		facts = "No default."
	}
	if config.IsShared(key) {
		facts += " Dynamic."
	}
	fmt.Fprintf(w, "\n### `%s`\n\n%s\n\n%s", key, facts, markdown(comment))
}

var (
	quotedCommand = regexp.MustCompile(`'(phxsql [^']*)'`)
	// codeInText matches text that is already marked as code, a flag, or a quoted value.
	codeInText = regexp.MustCompile("`[^`]*`" + `|--[a-z][a-z-]*|"[^"]*"`)
)

// markdown converts plain paragraphs to Markdown, and marks commands, flags and quoted values as
// code.
func markdown(text string) string {
	var paragraphs []string
	for p := range strings.SplitSeq(text, "\n\n") {
		p = strings.NewReplacer("\n", " ", "*", `\*`, "<", `\<`).Replace(p)
		p = quotedCommand.ReplaceAllString(p, "`$1`")
		p = codeInText.ReplaceAllStringFunc(p, func(code string) string { return "`" + strings.Trim(code, "`") + "`" })
		paragraphs = append(paragraphs, wrap(p, ""))
	}
	return strings.Join(paragraphs, "\n")
}

// wrap breaks text into lines of at most pageWidth columns, and indents all but the first.
func wrap(text, indent string) string {
	var done, line string
	for word := range strings.FieldsSeq(text) {
		switch {
		case line == "":
			line = word
		case len(line)+1+len(word) > pageWidth:
			done, line = done+line+"\n", indent+word
		default:
			line += " " + word
		}
	}
	return done + line + "\n"
}
