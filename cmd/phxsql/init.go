package main

import (
	"context"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/members/setup"
	"github.com/phxsql/phxsql/internal/platform/display"
	"github.com/phxsql/phxsql/internal/platform/retry"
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
		Use:   "init --members HOST,HOST,HOST",
		Short: "Create a cluster from blank nodes",
		Long: `Create a cluster from running nodes that belong to no cluster. Run the command once, against any
one of them, with the same list as for 'phxsql setup'. The members are numbered from 1 in that order. For
another node.id, or a peer port other than ` + setup.DefaultPeerPort + `, write each member as ID=HOST:PORT.

The command also creates the first client account. Its password is read from a file or from
standard input; otherwise it is generated randomly, printed once and not stored.`,
		Example: `  phxsql init --members db1,db2,db3
  phxsql init --members 10.0.0.1,10.0.0.2,10.0.0.3 --user app --password-file app.password`,
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			req, err := o.request(io.in)
			if err != nil {
				return err
			}
			return o.use(func(c *api.Client) error {
				res, err := initCluster(cmd.Context(), io.err, c, req)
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

// initCluster creates a cluster. While that takes long, it prints what the members are doing.
func initCluster(ctx context.Context, w io.Writer, c *api.Client, req api.InitRequest) (api.InitResult, error) {
	var watching sync.WaitGroup
	defer watching.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	watching.Go(func() {
		printer := &progressPrinter{w: w}
		for retry.Sleep(ctx, initPatience) == nil {
			if st, err := c.Status(ctx); err == nil {
				printer.print("init", initProgress(st))
			}
		}
	})
	return api.InitCluster.Call(ctx, c, req)
}

// initPatience is the interval at which a waiting init looks at the status.
const initPatience = 3 * time.Second

// initProgress describes what a new cluster is waiting for.
func initProgress(st api.Status) string {
	if st.Cluster == "" {
		return "waiting for the members to respond"
	}
	var states []string
	for _, m := range st.Members {
		state := m.DisplayName() + " is " + string(m.State)
		if len(m.Problems) > 0 {
			state += " (" + m.Problems[0].Reason + ")"
		}
		states = append(states, state)
	}
	return "waiting for the first master: " + strings.Join(states, "; ")
}

func renderInit(w io.Writer, res api.InitResult) {
	fmt.Fprintf(w, "cluster %s was created with %s:\n", res.Cluster, display.Count(len(res.Members), "member"))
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
