//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/agent"
	"github.com/phxsql/phxsql/internal/cluster/insight/diagnose"
	"github.com/phxsql/phxsql/internal/cluster/members/bootstrap"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/proc"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/systemd"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

func serverCommand(io stdio) *cobra.Command {
	var path string
	cmd := &cobra.Command{
		Use:   "server [--config FILE]",
		Short: "Run a node until SIGTERM or Ctrl-C",
		Long: `Run a node until SIGTERM or Ctrl-C. All errors in the configuration or on the machine are
reported together, before anything is changed. The node logs to standard error.

Environment variables, such as PHXSQL_NODE_ID, override the file and can replace it. A node that
belongs to no cluster waits for 'phxsql init'. With bootstrap.members, it creates or joins the
cluster by itself.`,
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if path == "" && !config.InEnvironment() {
				return hint.Usage("no configuration file is specified", "phxsql server --config node.toml; 'phxsql config sample' prints one")
			}
			cfg, err := config.LoadNode(path)
			if err != nil {
				return err
			}
			return serve(cmd.Context(), path, cfg, io)
		},
	}
	cmd.Flags().StringVar(&path, "config", "", "configuration file of the node")
	return cmd
}

// serve runs a node until ctx ends. If a restart is requested, serve does not return, but replaces
// this process with the executable that is currently on disk.
func serve(ctx context.Context, path string, cfg config.Config, io stdio) error {
	events := telemetry.NewEvents(telemetry.DefaultEvents)
	var sealer diagnose.LogSealer
	log, err := telemetry.NewLogger(io.err, telemetry.LogOptions{Level: cfg.Logging.Level, Format: cfg.Logging.Format, Events: events, Rewrite: sealer.Rewrite})
	if err != nil {
		return err
	}
	// The agent checks this too, but only after it has opened the data directory.
	if removed := config.RemovedOptions(cfg.Engine.Options, config.EditOfNode(path, os.Environ())); len(removed) > 0 {
		return removed
	}
	for _, f := range append(config.Ineffective(&cfg, os.Environ()), config.Removed(path, os.Environ())...) {
		log.Warn("setting is ineffective or harmful", telemetry.KeyName, f.Key, telemetry.KeyReason, f.Reason, telemetry.KeyHint, f.Hint)
	}
	self, err := findSelf(path)
	if err != nil {
		return err
	}
	if err := proc.RaiseTimerSlack(self.program); err != nil {
		log.Debug("timer slack not set; CPU usage is slightly higher", "error", err)
	}
	if err := proc.WithholdCapabilities(); err != nil {
		log.Warn("short-lived child processes inherit the node's capabilities", telemetry.KeyError, err, telemetry.KeyHint, "build with CGO_ENABLED=0")
	}
	sd := systemd.Find()
	defer context.AfterFunc(ctx, func() { sd.Notify(log, "STOPPING=1") })()
	retry.SpreadPhases()
	go proc.LimitHeapGrowth(ctx)
	starting, started := context.WithCancel(ctx)
	defer started()
	go systemd.ExtendStart(starting, func() uint64 {
		read, _ := proc.IO(os.Getpid())
		return read
	}, func(state string) { sd.Notify(log, state) })
	ready := func() {
		started()
		sd.Notify(log, "READY=1")
	}
	if cfg.Bootstrap.Members != "" {
		cfg.Node.ID, err = bootstrap.Await(ctx, cfg, origin{cfg, log}, log, ready)
		if ctx.Err() != nil {
			return nil //nolint:nilerr // the node was asked to stop
		}
		if err != nil {
			return err
		}
	}
	err = agent.Run(ctx, cfg, agent.Options{
		Logger: log, Events: events, Registry: telemetry.NewRegistry(buildVersion()), Restart: self.check, Reload: self.reload, Version: buildVersion(),
		Password: origin{cfg, log}.password, KeysOpened: sealer.Use,
		Stopping: func(stopping context.Context) {
			systemd.ExtendStop(stopping, func(state string) { sd.Notify(log, state) })
		},
		Ready: func() {
			ready()
			log.Info("node started", telemetry.KeyNode, uint64(cfg.Node.ID), telemetry.KeyVersion, buildVersion(), telemetry.KeyDir, cfg.Node.DataDir)
		},
	})
	if errors.Is(err, agent.ErrRestart) || errors.Is(err, bootstrap.ErrSuperseded) {
		return self.replace(sd)
	}
	if err != nil {
		return fmt.Errorf("run node %d: %w", cfg.Node.ID, err)
	}
	return nil
}
