package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/members/membership"
	"github.com/phxsql/phxsql/internal/cluster/members/rolling"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/recovery/archive"
	"github.com/phxsql/phxsql/internal/recovery/offlinelog"
)

func configCommand(std stdio) *cobra.Command {
	sample := &cobra.Command{
		Use:   "sample",
		Short: "Print a commented configuration file with the default of every key",
		Args:  noArgs,
		RunE: func(*cobra.Command, []string) error {
			_, err := fmt.Fprint(std.out, config.Sample)
			return err
		},
	}
	var running bool
	check := &cobra.Command{
		Use:   "check FILE",
		Short: "Validate a configuration file",
		Long: `Validate a configuration file and report all errors, without changing anything. The command
checks the file, the machine (directories, secret, ports) and the mysqld options, which the
installed MySQL validates. It fails if the node would not start or could not create its cluster,
and if a key or a PHXSQL_ variable would have no effect. It can be run while the node is running,
and then also fails if the node's release is too old for an upgrade to this program, or if the
cluster has a setting with which this program would refuse clients.
Environment variables apply as they do for the node; if FILE is "", only they are checked.`,
		Args: oneArg,
		RunE: func(cmd *cobra.Command, args []string) error {
			return checkConfig(cmd.Context(), args[0], running, std.out)
		},
	}
	check.Flags().BoolVar(&running, "running", false,
		"check for a restart of a running node: do not require free ports, and only warn about ineffective settings")
	return group("config", "Show or change cluster settings; print or check a configuration file",
		append(settingsCommands(std), sample, check)...)
}

// checkConfig validates a configuration file, and checks that this machine can run a node with it.
func checkConfig(ctx context.Context, path string, running bool, out io.Writer) error {
	c, err := config.LoadNode(path)
	if err != nil {
		return err
	}
	for _, f := range config.Removed(path, os.Environ()) {
		fmt.Fprintln(out, "warning:", f)
	}
	path = cmp.Or(path, "the environment")
	removed := config.RemovedOptions(c.Engine.Options, config.EditOfNode(path, os.Environ()))
	faults := append(config.CheckStart(&c), checkBinding(ctx, c)...)
	faults = slices.Concat(faults, removed, checkClusterSettings(ctx, &c, out))
	forming := c.Node.ID == 0 && !running // a node that uses bootstrap.members has no ID until it joins or creates a cluster
	if forming {
		faults = slices.Concat(faults, config.CheckListed(&c), checkCreation(c))
	}
	for _, f := range config.Ineffective(&c, os.Environ()) {
		if slices.ContainsFunc(removed, func(r config.Fault) bool { return r.Key == f.Key }) {
			continue
		}
		if running { // only warn: the node can start despite this fault, so the fault must not block a restart or an upgrade
			fmt.Fprintln(out, "warning:", f)
		} else {
			faults = append(faults, f)
		}
	}
	for _, f := range c.KeyVolumeWarnings() {
		fmt.Fprintln(out, "warning:", f)
	}
	c.Node.ID = cmp.Or(c.Node.ID, 1)
	checkMachine := c.CheckMachine
	if running || c.Running() {
		checkMachine = c.CheckFiles
	}
	noEngine := false
	errs := []error{checkMachine(), c.CheckEngine(ctx)}
	if running { // only a restart checks the MySQL series, so that an operator can still downgrade MySQL and start the node manually
		errs = append(errs, c.CheckSeries(ctx))
	}
	for _, err := range errs {
		var errFaults config.Faults
		switch {
		case errors.As(err, &errFaults):
			faults = append(faults, errFaults...)
		case errors.Is(err, install.ErrNotFound) && forming: // a node without an ID cannot become a witness, so it needs MySQL
			faults = append(faults, config.Fault{Key: "engine.basedir", Reason: "MySQL is not installed", Hint: "run 'phxsql engine fetch'"})
		case errors.Is(err, install.ErrNotFound):
			noEngine = true
		case err != nil:
			return err
		}
	}
	if len(faults) > 0 {
		return fmt.Errorf("check this machine for %s: %w", path, faults)
	}
	if noEngine {
		fmt.Fprintln(out, "MySQL is not installed, so engine.options were not checked ('phxsql engine fetch' downloads it)")
	}
	fmt.Fprintf(out, "%s: OK\n", path)
	return nil
}

// askNodeTimeout limits the request of checkClusterSettings.
const askNodeTimeout = 5 * time.Second

// checkClusterSettings returns the cluster-wide values with which this program would refuse clients, and
// an import that it would stop, if the node is running and can be asked for them. It may not respond at the
// address in a changed file.
func checkClusterSettings(ctx context.Context, c *config.Config, out io.Writer) config.Faults {
	if !c.Running() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, askNodeTimeout)
	defer cancel()
	var res api.SettingsResult
	var imports config.Faults
	cred, err := c.CommandCredentials()
	if err == nil {
		client := api.NewClient([]string{adminAddr(c)}, api.ClientTLS(cred))
		defer client.Close()
		if faults := checkRunningRelease(ctx, client); faults != nil {
			return faults
		}
		if res, err = api.GetSettings.Call(ctx, client); err == nil {
			imports, err = rolling.ImportWithoutTLS(ctx, client)
		}
	}
	if err != nil {
		fmt.Fprintln(out, "warning: the cluster's settings were not checked:", err)
	}
	return append(rolling.RemovedSettings(res.Settings), imports...)
}

// checkRunningRelease returns a fault if an upgrade of the running node would skip a release.
func checkRunningRelease(ctx context.Context, client *api.Client) config.Faults {
	_, err := api.ListOperations.Call(ctx, client)
	if refusal, ok := errors.AsType[*api.Error](peers.ExplainSkippedRelease(err)); ok && refusal.Name == "old_release" {
		return config.Faults{{Reason: refusal.Reason, Hint: refusal.Hint + "; for an upgrade with downtime, stop the node first"}}
	}
	return nil
}

// checkBinding detects a data directory that was copied or moved from another host. It returns a
// fault if the directory belongs to a member with a different peer address than this node's, or
// to another machine. The node would refuse to start with such a directory.
func checkBinding(ctx context.Context, c config.Config) config.Faults {
	// Ignore an unreadable directory or a missing address here, because other checks report those
	// errors.
	binding, _ := membership.ReadBinding(c.Node.DataDir)
	at, err := c.Advertised()
	machine, _ := os.Hostname()
	isUnchanged := binding.Peer == at.Peer && binding.CheckOwnership(ctx, machine) == nil
	if err != nil || binding.Peer == "" || isUnchanged { // return early in the usual case, to avoid scanning the log
		return nil //nolint:nilerr // another check reports the error
	}
	if blank, _ := datadir.Blank(c.Node.DataDir); blank {
		return nil
	}
	st, err := offlinelog.ReadState(c.Node.DataDir, c.Encryption.KeyDir)
	if err != nil {
		return config.Faults{{Key: "node.data_dir", Reason: "the address or the machine has changed, and the membership cannot be read: " + err.Error()}}
	}
	if binding.Peer == at.Peer {
		if err := binding.CheckMachine(ctx, st.Members, machine); err != nil {
			return config.Faults{{Key: "node.data_dir", Reason: err.Error(), Hint: hint.Of(err)}}
		}
	}
	own := binding.Foreign(st.Members, c.Node.ID, at.Peer)
	if own == "" {
		return nil
	}
	return config.Faults{{
		Key: "node.data_dir", Reason: fmt.Sprintf("belongs to the member at %s, but this node advertises %s", own, at.Peer),
		Hint: membership.ForeignHint(st.Members, c.Node.ID, own, at.Peer),
	}}
}

// checkCreation returns the faults that would prevent a node from creating its cluster. It skips
// the checks that need the network.
func checkCreation(c config.Config) (faults config.Faults) {
	add := func(key string, err error) {
		if err != nil {
			faults = append(faults, config.Fault{Key: key, Reason: err.Error(), Hint: hint.Of(err)})
		}
	}
	switch b := c.Bootstrap; {
	case !b.Create:
	case b.CreateUntil == "" && b.PasswordFile == "" && b.RestoreFrom == "": // the node is only meant to join
	case b.CreateUntil != "" && !b.MayCreate(time.Now()):
	case b.RestoreFrom != "":
		_, err := archive.ReadKeys(b.RestoreKeyFile)
		add("bootstrap.restore_key_file", err)
	case api.CheckAccount(b.User, "") != nil:
		add("bootstrap.user", api.CheckAccount(b.User, ""))
	default:
		_, err := origin{cfg: c}.password()
		add("bootstrap.password_file", err)
		add("bootstrap.sql_file", origin{cfg: c}.checkSQLFile())
	}
	return faults
}
