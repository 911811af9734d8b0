package main

import (
	"context"
	"fmt"
	"io"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/api"
)

func memberCommand(io stdio) *cobra.Command {
	return group("member", "List, add, replace, move and remove members, and change their roles",
		memberListCommand(io), memberAddCommand(io), memberReplaceCommand(io), memberRemoveCommand(io),
		memberRoleCommand(io), memberSetCommand(io), memberMoveCommand(io))
}

func memberListCommand(io stdio) *cobra.Command {
	var t target
	var output string
	cmd := &cobra.Command{
		Use: "list", Short: "List the members", Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return t.printMembers(cmd.Context(), output, io.out, func(c *api.Client) (api.MembersResult, error) { return listMembers(cmd.Context(), c) })
		},
	}
	t.flags(cmd)
	outputFlag(cmd, &output)
	return cmd
}

func listMembers(ctx context.Context, c *api.Client) (api.MembersResult, error) {
	st, err := c.Status(ctx)
	res := api.MembersResult{Cluster: st.Cluster, Members: []api.Member{}}
	for _, m := range st.Members {
		res.Members = append(res.Members, api.Member{ID: m.ID, Role: m.Role, Peer: m.PeerAddr, Name: m.Name})
	}
	return res, err
}

// printMembers runs a request and prints the membership that it returns.
func (t *target) printMembers(_ context.Context, output string, w io.Writer, f func(*api.Client) (api.MembersResult, error)) error {
	return t.use(output, func(c *api.Client) error {
		res, err := f(c)
		if err != nil {
			return err
		}
		if output == "json" {
			return printJSON(w, res)
		}
		tw := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
		fmt.Fprintln(tw, "ID\tNAME\tROLE\tPEER")
		for _, m := range res.Members {
			fmt.Fprintf(tw, "%d\t%s\t%s\t%s\n", m.ID, orDash(m.Name), m.Role, m.Peer)
		}
		return tw.Flush()
	})
}

func memberAddCommand(io stdio) *cobra.Command {
	var t target
	var output, role string
	var wait bool
	cmd := &cobra.Command{
		Use:   "add ID=HOST:PORT",
		Short: "Add a running blank node to the cluster",
		Long: `Add a running node that has this cluster's secret and belongs to no cluster. It becomes a
learner immediately, obtains the data automatically and takes its role when it has caught up.
'phxsql status' shows the progress. On a machine without the secret, use 'phxsql join'.`,
		Args: oneArg,
		RunE: func(cmd *cobra.Command, args []string) error {
			return t.add(cmd.Context(), output, io, args[0], role, "", wait)
		},
	}
	t.flags(cmd)
	outputFlag(cmd, &output)
	cmd.Flags().StringVar(&role, "role", "voter", "voter, witness (votes, stores no data) or learner (stores data, does not vote)")
	waitFlag(cmd, &wait)
	return cmd
}

func waitFlag(cmd *cobra.Command, wait *bool) {
	cmd.Flags().BoolVar(wait, "wait", false, "report progress on standard error, and return when the node serves in its role")
}

// add adds a node to the cluster. If wait is set, it waits until the node serves in its role.
func (t *target) add(ctx context.Context, output string, io stdio, member, role, replace string, wait bool) error {
	ms, err := parseMembers(member)
	if err != nil {
		return err
	}
	if len(ms) != 1 {
		return &usageError{"only one member can be added at a time", "write ID=HOST:PORT"}
	}
	return t.printMembers(ctx, output, io.out, func(c *api.Client) (api.MembersResult, error) {
		res, err := c.AddMember(ctx, api.AddRequest{ID: ms[0].ID, Peer: ms[0].Peer, Role: role, Replace: replace})
		if err != nil || !wait {
			return res, err
		}
		if err := showProgress(ctx, io.err, c, ms[0].ID, role); err != nil {
			return res, err
		}
		return listMembers(ctx, c)
	})
}

func memberReplaceCommand(io stdio) *cobra.Command {
	var t target
	var output, with, role string
	var wait bool
	cmd := &cobra.Command{
		Use:   "replace MEMBER --with ID=HOST:PORT",
		Short: "Replace a failed or running member with a new node",
		Long: `Replace a failed or running member with a running node that has this cluster's secret and
belongs to no cluster. The new node obtains the data first and then replaces the old member in
one step, so the number of voters never changes.`,
		Args: oneArg,
		RunE: func(cmd *cobra.Command, args []string) error {
			if with == "" {
				return &usageError{"the new node is not specified", "--with ID=HOST:PORT"}
			}
			return t.add(cmd.Context(), output, io, with, role, args[0], wait)
		},
	}
	t.flags(cmd)
	outputFlag(cmd, &output)
	cmd.Flags().StringVar(&with, "with", "", "the new node, as ID=HOST:PORT with its peer port")
	cmd.Flags().StringVar(&role, "role", "voter", "voter, witness or learner")
	waitFlag(cmd, &wait)
	return cmd
}

func memberRemoveCommand(io stdio) *cobra.Command {
	var t target
	var output string
	var force bool
	cmd := &cobra.Command{
		Use:   "remove MEMBER",
		Short: "Remove a member by name or ID",
		Long: `Remove a member by name or ID. Removing the master causes a switchover first. The command is
refused if the cluster would lose its quorum. The removed node's data is not deleted. The
machine can rejoin only as a new node, with a new ID and an empty data directory.`,
		Args: oneArg,
		RunE: func(cmd *cobra.Command, args []string) error {
			err := t.printMembers(cmd.Context(), output, io.out, func(c *api.Client) (api.MembersResult, error) {
				return c.RemoveMember(cmd.Context(), api.RemoveRequest{Member: args[0], Force: force})
			})
			if err == nil {
				fmt.Fprintln(io.err,
					"its machine can no longer connect to the cluster; for what it retains, see 'Removed members' in docs/operating/security.md")
			}
			return err
		},
	}
	t.flags(cmd)
	outputFlag(cmd, &output)
	cmd.Flags().BoolVar(&force, "force-lose-majority", false, "remove the member even if the cluster loses its quorum and can no longer accept writes")
	return cmd
}

func memberRoleCommand(io stdio) *cobra.Command {
	var t target
	var output string
	cmd := &cobra.Command{
		Use:   "role MEMBER voter|learner",
		Short: "Promote a learner to voter, or demote a voter to learner",
		Long: `Promote a learner to voter, or demote a voter to learner, by name or ID. A learner stores and
replicates the data, but commits do not wait for it and it never becomes the master. A learner
must have caught up before it is promoted. Demoting the master causes a switchover first. The
command is refused if the cluster would lose its quorum. A witness stores no data and cannot
change its role: replace it instead.`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) != 2 {
				return &usageError{"member role requires a member and a role", "for example: phxsql member role node4 learner"}
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			return t.printMembers(cmd.Context(), output, io.out, func(c *api.Client) (api.MembersResult, error) {
				return c.ChangeRole(cmd.Context(), api.RoleRequest{Member: args[0], Role: args[1]})
			})
		},
	}
	t.flags(cmd)
	outputFlag(cmd, &output)
	return cmd
}
