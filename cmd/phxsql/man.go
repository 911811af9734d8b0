//go:build manpage

package main

import (
	"fmt"
	"strings"

	mango "github.com/muesli/mango-cobra"
	"github.com/muesli/roff"
	"github.com/spf13/cobra"
)

// addManCommand adds the command with which packaging/build prints the manual page.
func addManCommand(root *cobra.Command, io stdio) {
	root.AddCommand(&cobra.Command{
		Use:    "man",
		Short:  "Print the manual page",
		Hidden: true,
		Args:   noArgs,
		RunE: func(*cobra.Command, []string) error {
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
	})
}
