package main

import (
	"fmt"
	"strings"

	mango "github.com/muesli/mango-cobra"
	"github.com/muesli/roff"
	"github.com/spf13/cobra"
)

// manCommand prints the manual page, for use in packaging.
func manCommand(io stdio) *cobra.Command {
	return &cobra.Command{
		Use:    "man",
		Short:  "Print the manual page",
		Hidden: true,
		Args:   noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			root := cmd.Root()
			root.Long = strings.NewReplacer("\n\n", "\n", "\n", " ").Replace(root.Long) // mango, the man page generator, treats each line as a paragraph
			page, err := mango.NewManPage(1, root)
			if err != nil {
				return fmt.Errorf("write manual page: %w", err)
			}
			page = page.WithSection("Files",
				"/etc/phxsql/node.toml: the node's configuration\n/etc/phxsql/cluster.secret: the cluster's secret\n/var/lib/phxsql: the node's data")
			_, err = fmt.Fprintln(io.out, page.Build(roff.NewDocument()))
			return err
		},
	}
}
