package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/console"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

func consoleCommand(io stdio) *cobra.Command {
	var t target
	var port uint16
	cmd := &cobra.Command{
		Use:   "console",
		Short: "Print a link to the web console, and serve it until Ctrl-C",
		Long: `Serve the web console on this machine's loopback interface, and print a link that signs one browser
in. The console has the rights of this command: all with a node's configuration, or those of the
token in --token-file. It uses any member that answers, and needs no quorum.

To open it from another machine, forward the port with SSH, or run the command there with a token.`,
		Example: `  phxsql console
  phxsql console --port 8309   # then, on your machine: ssh -L 8309:127.0.0.1:8309 db1
  phxsql console --addr db1:3309 --token-file phxsql.token`,
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return t.use(func(c *api.Client) error {
				if _, err := c.Status(cmd.Context()); err != nil {
					return err
				}
				g, err := console.Listen(int(port), c)
				if err != nil {
					return hint.Add(err, "choose another port with --port")
				}
				fmt.Fprintln(io.out, g.Link())
				fmt.Fprintln(io.err, "The link signs in once, within an hour. Ctrl-C stops the console.")
				return g.Serve(cmd.Context())
			})
		},
	}
	t.flags(cmd)
	cmd.Flags().Uint16Var(&port, "port", 0, "local port of the console (default: a free one)")
	return cmd
}
