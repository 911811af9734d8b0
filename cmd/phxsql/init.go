package main

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/members/setup"
)

type initOptions struct {
	target
	members  string
	user     string
	password passwordSource
	output   format
}

func initCommand(io stdio) *cobra.Command {
	var o initOptions
	cmd := &cobra.Command{
		Use:   "init --members ID=HOST:PORT,...",
		Short: "Create a cluster from blank nodes",
		Long: `Create a cluster from running nodes that belong to no cluster. Run the command once, against any
one of them. Specify each member as ID=HOST:PORT, with its node.id and the address of its peer
port. The default port is ` + setup.DefaultPeerPort + `. Without IDs, the members are numbered from 1 in the order given.

The command also creates the first client account. Its password is read from a file or from
standard input; otherwise it is generated randomly, printed once and not stored.`,
		Example: `  phxsql init --config node.toml --members 1=db1:3308,2=db2:3308,3=db3:3308
  phxsql init --members 10.0.0.1,10.0.0.2,10.0.0.3 --user app --password-file app.password`,
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			req, err := o.request(io.in)
			if err != nil {
				return err
			}
			return o.use(func(c *api.Client) error {
				res, err := api.InitCluster.Call(cmd.Context(), c, req)
				if err != nil {
					return err
				}
				return o.output.print(io.out, res, func() { renderInit(io.out, res) })
			})
		},
	}
	o.flags(cmd)
	outputFlag(cmd, &o.output)
	f := cmd.Flags()
	f.StringVar(&o.members, "members", "", "all members of the new cluster")
	f.StringVar(&o.user, "user", "app", `name of the first client account; "" creates none`)
	o.password.flags(cmd)
	return cmd
}

func (o *initOptions) request(in io.Reader) (api.InitRequest, error) {
	members, err := setup.ParseMembers(o.members)
	if err != nil {
		return api.InitRequest{}, err
	}
	password, err := o.password.read(in)
	if err != nil {
		return api.InitRequest{}, err
	}
	return api.InitRequest{Members: members, User: o.user, Password: password}, nil
}

func renderInit(w io.Writer, res api.InitResult) {
	fmt.Fprintf(w, "cluster %s was created with %d members:\n", res.Cluster, len(res.Members))
	for _, m := range res.Members {
		fmt.Fprintf(w, "  %d  %s  %s\n", m.ID, m.Name, m.Peer)
	}
	if res.User != "" {
		fmt.Fprintf(w, "client account: %s\n", res.User)
	}
	if res.Password != "" {
		fmt.Fprintf(w, "its password, shown only once: %s\n", res.Password)
	}
}
