package main

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/members/setup"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/recovery/quorumloss"
	"github.com/phxsql/phxsql/paxos"
)

// recoverResult is the output of 'phxsql recover-quorum'. It describes the data of a surviving member, and
// names the new cluster if the command created one.
type recoverResult struct {
	quorumloss.Report
	Complete bool   `json:"complete"`
	Cluster  string `json:"new_cluster,omitempty"`
}

func recoverCommand(io stdio) *cobra.Command {
	var path, abandon string
	var output format
	var lost []uint
	cmd := &cobra.Command{
		Use:   "recover-quorum [--abandon-cluster ID --lost MEMBER,...]",
		Short: "Create a new cluster from one survivor after permanent loss of quorum",
		Long: `Create a new cluster from one surviving member after a majority of the members is permanently
lost. The survivor may lack committed transactions. Without --abandon-cluster, the command only
reports what this stopped member has and what may be missing. Run it that way on every machine
with an intact data directory, as root or as the node's user, and continue on the member with
the most data.

With --abandon-cluster (the cluster ID) and --lost (the IDs of the members whose machines or
data you know to be permanently lost), this member becomes the only member of a new cluster,
with all its data. The other members can never rejoin, and transactions that only they had are
lost.

The command is refused if anything answers at another member's address, if this machine cannot
probe those addresses, or if the members that are not lost form a majority. It cannot detect
members behind a network partition: to avoid split-brain, make sure that they are shut down.`,
		Example: `  systemctl stop phxsql
  phxsql recover-quorum`,
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if (abandon == "") != (len(lost) == 0) {
				return hint.Usage("--abandon-cluster and --lost must be used together", "run 'phxsql recover-quorum' without them first, and review its report")
			}
			cfg, file, err := loadStoppedNode(path)
			if err != nil {
				return err
			}
			res, err := recoverNode(cmd.Context(), cfg, abandon, lost)
			if err != nil {
				return err
			}
			return output.print(io.out, res, func() { renderRecover(io.out, res, file) })
		},
	}
	cmd.Flags().StringVar(&path, "config", "", "configuration file of the surviving member")
	cmd.Flags().StringVar(&abandon, "abandon-cluster", "", "ID of the cluster to abandon; creates a new cluster and cannot be undone")
	cmd.Flags().UintSliceVar(&lost, "lost", nil, "IDs of the members that are known to be permanently lost")
	outputFlag(cmd, &output)
	return cmd
}

// loadStoppedNode returns the configuration of the single node that --config selects, and the path
// of its configuration file.
func loadStoppedNode(path string) (cfg config.Config, file string, err error) {
	files, err := (&target{config: path}).files()
	if err != nil {
		return cfg, "", err
	}
	if len(files) != 1 {
		return cfg, "", hint.Usage(fmt.Sprintf("the directory contains the configurations of %d nodes", len(files)), "select one with --config FILE")
	}
	cfg, err = config.LoadNode(files[0])
	return cfg, files[0], err
}

// recoverNode inspects the replicated log of a stopped node. The parameter abandon is the value of
// --abandon-cluster. If it matches the ID of the node's cluster, recoverNode also creates a new
// cluster from the node's data.
func recoverNode(ctx context.Context, cfg config.Config, abandon string, lost []uint) (res recoverResult, err error) {
	if err := setup.BecomeOwner(cfg.Node.DataDir); err != nil {
		return res, err
	}
	s, err := quorumloss.Open(cfg)
	if err != nil {
		return res, err
	}
	defer func() {
		cerr := s.Close()
		if err == nil {
			err = cerr
		}
	}()
	s.FindOthers(ctx)
	res = recoverResult{Report: s.Report, Complete: s.Complete()}
	switch abandon {
	case "":
		return res, nil
	case s.Members.Cluster:
		gone := make([]paxos.NodeID, len(lost))
		for i, id := range lost {
			gone[i] = paxos.NodeID(id)
		}
		res.Cluster, err = s.ForceNewCluster(gone)
		return res, err
	}
	return res, hint.Usage(fmt.Sprintf("node %d belongs to cluster %s, not %s", s.Self, s.Members.Cluster, abandon),
		"run 'phxsql recover-quorum' first, and review its report")
}

func renderRecover(w io.Writer, res recoverResult, path string) {
	lost := make([]string, len(res.Others))
	for i, o := range res.Others {
		lost[i] = fmt.Sprintf("%d (%s)", o.ID, o.Addr)
	}
	fmt.Fprintf(w, "node %d of cluster %s has the log through position %d, ballot %s\n", res.Self, res.Members.Cluster, res.Last, res.Ballot)
	if res.GTID != "" {
		fmt.Fprintf(w, "its last transaction is %s, committed at %s\n", res.GTID, res.At.Local().Format(time.DateTime))
	}
	if res.Damaged > 0 {
		fmt.Fprintf(w, "%d records of its log are damaged: prefer another member if there is one\n", res.Damaged)
	}
	missing := fmt.Sprintf("MAY BE MISSING: all transactions that were acknowledged to clients after that.\n"+
		"The other members could have committed them without this node: %s.", strings.Join(lost, ", "))
	if res.Complete {
		missing = "No acknowledged transaction is missing: there was no quorum without this node."
	}
	if res.Cluster != "" {
		fmt.Fprintf(w, "\nThis node is now the only member of the new cluster %s, and keeps all of that data.\n"+
			"%s\n\n"+
			"Start it (systemctl start phxsql), and join new nodes to it. Never restart the old members:\n"+
			"%s. Delete their data directories once you no longer need to search them for lost rows.\n", res.Cluster, missing, strings.Join(lost, ", "))
		return
	}
	fmt.Fprintf(w, "\n%s\n\n", missing)
	if err := res.CheckRecoverable(); err != nil {
		printError(w, err)
		return
	}
	for _, o := range res.Others {
		fmt.Fprintf(w, "member %d at %s does not respond: %s\n", o.ID, o.Addr, o.Reason)
	}
	var flag string
	if path != "" { // an empty path means that the configuration comes from environment variables
		flag = " --config " + path
	}
	fmt.Fprintf(w, `
If enough of them can be brought back with their data directories, do that instead. They may also
still be serving clients behind a network partition: make sure that they are shut down.

Run this command on all remaining machines: the node with the highest ballot, and then the highest
log position, has the most data. To continue with this node alone and abandon the others permanently:

  phxsql recover-quorum%s --abandon-cluster %s --lost IDS

where IDS are the members that you know to be permanently lost, such as 7,8.
`, flag, res.Members.Cluster)
}
