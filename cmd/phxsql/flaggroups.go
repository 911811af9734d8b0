package main

import (
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// groupAnnotation is the annotation of a flag that holds the title of its group.
const groupAnnotation = "group"

// flagGroup puts the flags that a function adds under a title in the command's help, in their order.
func flagGroup(cmd *cobra.Command, title string, add func(*cobra.Command)) {
	add(cmd)
	flags := cmd.Flags()
	flags.SortFlags = false
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Annotations[groupAnnotation] == nil {
			_ = flags.SetAnnotation(f.Name, groupAnnotation, []string{title}) // the flag exists
		}
	})
	cmd.SetUsageFunc(func(cmd *cobra.Command) error {
		cmd.Printf("Usage:\n  %s\n\nExamples:\n%s\n\n%s", cmd.UseLine(), cmd.Example, flagUsages(cmd, 0))
		return nil
	})
}

// flagUsages describes a command's flags, wrapped at a width unless that is 0. A flag without a group, such
// as --help, continues the previous group.
func flagUsages(cmd *cobra.Command, width int) string {
	showAsSwitches(cmd.Flags())
	groups := []*pflag.FlagSet{pflag.NewFlagSet("", pflag.ContinueOnError)}
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if title := f.Annotations[groupAnnotation]; title != nil && title[0] != groups[len(groups)-1].Name() {
			groups = append(groups, pflag.NewFlagSet(title[0], pflag.ContinueOnError))
		}
		groups[len(groups)-1].AddFlag(f)
	})
	var text strings.Builder
	for _, group := range groups {
		if group.Name() != "" {
			text.WriteString("\n" + group.Name() + ":\n")
		}
		group.SortFlags = false
		text.WriteString(group.FlagUsagesWrapped(width))
	}
	return strings.TrimPrefix(text.String(), "\n")
}
