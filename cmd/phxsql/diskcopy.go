package main

import (
	"fmt"
	"os"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/members/setup"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/recovery/diskcopy"
	"github.com/phxsql/phxsql/paxos"
)

func forkCommand(io stdio) *cobra.Command {
	var o diskcopy.ForkOptions
	cmd := &cobra.Command{
		Use:   "fork --cluster CLUSTER",
		Short: "Turn a copy of a member's disk into a separate cluster",
		Long: `Turn a copy of a member's data directory into a separate cluster, for example for staging. Run
the command on the machine with the copy, while its node is stopped. The node refuses to start
before that, and its error names the ID of the original cluster.

The copy becomes the only member of a cluster with a new ID. It never contacts the original, and
does not use a backup target that holds the original's backups.

With bootstrap.members, run the command on every host that has a copy. One of them provides the
data; the others set their copies aside and join it. Repeating the command changes nothing.`,
		Example: "  phxsql fork --cluster FQ555IJXM75KNZ43",
	}
	cmd.Flags().StringVar(&o.From, "cluster", "", "ID of the original cluster")
	cmd.Flags().StringVar(&o.Keep, "donor", "", "host in bootstrap.members whose copy provides the data (default the first)")
	acceptFlag(cmd, &o.SameHost, "same_host", "treat this as a copy, although its host has the name of the original")
	return diskCopyCommand(io, cmd, "cluster", func(cfg config.Config) (diskcopy.Result, error) { return diskcopy.Fork(cfg, o) })
}

func memberMoveCommand(io stdio) *cobra.Command {
	var from string
	var others map[string]string
	cmd := &cobra.Command{
		Use:   "move --former-host HOST",
		Short: "Let a member continue on a new host with its data directory",
		Long: `Let a member continue on this host, with the data directory that it had on another one. Stop the
member, copy or attach the directory, and run the command here before you start the node. The
cluster then records the new address, and refuses the directory that was left behind.

The command is refused while something accepts connections at the former address. If a majority
moves at once without bootstrap.members, name the others' new addresses with --other. Repeating the
command changes nothing.`,
		Example: "  phxsql member move --former-host db3",
	}
	cmd.Flags().StringVar(&from, "former-host", "", "host that the member advertised before")
	cmd.Flags().StringToStringVar(&others, "other", nil, "new peer address of a member that moves at the same time, as ID=HOST:PORT")
	return diskCopyCommand(io, cmd, "former-host", func(cfg config.Config) (diskcopy.Result, error) {
		o := diskcopy.MoveOptions{From: from, Others: map[paxos.NodeID]string{}}
		for text, addr := range others {
			id, err := strconv.ParseUint(text, 10, 64)
			if err != nil {
				return diskcopy.Result{}, hint.Usage(fmt.Sprintf("%q is not the ID of a member", text), "use --other ID=HOST:PORT")
			}
			o.Others[paxos.NodeID(id)] = addr
		}
		return diskcopy.Move(cmd.Context(), cfg, o)
	})
}

// diskCopyCommand sets up cmd as 'phxsql fork' or 'phxsql member move', which share their flags and
// most of their code. The parameter change does the part that differs: it modifies the data
// directory of the stopped node. The flag with the name required must have a value.
func diskCopyCommand(io stdio, cmd *cobra.Command, required string, change func(config.Config) (diskcopy.Result, error)) *cobra.Command {
	var path string
	var output format
	cmd.Flags().StringVar(&path, "config", "", "configuration file of the node")
	outputFlag(cmd, &output)
	cmd.Args = noArgs
	cmd.RunE = func(*cobra.Command, []string) error {
		if cmd.Flag(required).Value.String() == "" {
			return hint.Usage("--"+required+" is required", "'phxsql status' on a running member shows the cluster's ID and the former host")
		}
		cfg, _, err := loadStoppedNode(path)
		if err != nil {
			return err
		}
		if _, err := os.Stat(cfg.Node.DataDir); err == nil {
			if err := setup.BecomeOwner(cfg.Node.DataDir); err != nil {
				return err
			}
		}
		res, err := change(cfg)
		if err != nil {
			return err
		}
		return output.print(io.out, res, func() { fmt.Fprintln(io.out, describeDiskCopy(res, cfg.Node.DataDir)) })
	}
	return cmd
}

func describeDiskCopy(res diskcopy.Result, dir string) string {
	switch res.Outcome {
	case diskcopy.Forked:
		return fmt.Sprintf("This node is now the only member of the new cluster %s, at %s. Start it, and join other nodes to it.", res.Cluster, res.Peer)
	case diskcopy.Discarded:
		return "This copy is not needed. Start the node: it joins the fork, and then deletes the copy."
	case diskcopy.Moved:
		return fmt.Sprintf("This member of cluster %s is now at %s. Start it, and delete the data directory on its former machine.", res.Cluster, res.Peer)
	}
	if res.Cluster == "" {
		return fmt.Sprintf("Nothing was changed: %s holds no member's data.", dir)
	}
	return fmt.Sprintf("Nothing was changed: %s belongs to this host, in cluster %s.", dir, res.Cluster)
}
