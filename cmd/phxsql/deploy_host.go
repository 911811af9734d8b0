package main

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/members/deploy/host"
	"github.com/phxsql/phxsql/internal/cluster/members/deploy/link"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/recovery/archive"
	"github.com/phxsql/phxsql/internal/recovery/restore"
)

// deployHostCommand is what 'phxsql deploy' runs on each host. With a socket, it is a worker of package host.
func deployHostCommand(std stdio) *cobra.Command {
	return &cobra.Command{
		Use: host.CommandName + " [SOCKET]", Short: "Serve 'phxsql deploy' on standard input and output", Hidden: true, Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			// If the session ends, the running operation must be canceled in order, and not by a signal.
			signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE, syscall.SIGHUP)
			node := target{config: config.PackagedFile}
			commands := host.Commands{
				Connect: node.connect, Init: initCluster, AwaitJoin: showProgress, CheckStore: checkStore, DescribeBackups: describeBackups,
			}
			if len(args) == 0 {
				out := unescaped(std.out)
				link.Announce(out, buildVersion())
				host.Serve(cmd.Context(), std.in, out, commands)
				return nil
			}
			conn, err := net.Dial("unix", args[0])
			if err != nil {
				return err
			}
			host.Serve(cmd.Context(), conn, conn, commands)
			return conn.Close()
		},
	}
}

// storeCheckTimeout limits the request with which a host tries an object store.
const storeCheckTimeout = 30 * time.Second

func checkStore(ctx context.Context, target, credentialsFile string) error {
	if target == "" {
		_, err := archive.ReadAccessKeys(credentialsFile)
		return err
	}
	store, err := archive.Open(target, archive.Options{CredentialsFile: credentialsFile})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, storeCheckTimeout)
	defer cancel()
	_, err = archive.Clusters(ctx, store)
	return err
}

func describeBackups(ctx context.Context, from host.Source, credentialsFile string) (b host.Backup, err error) {
	var point restoreOptions
	cmd := &cobra.Command{}
	point.pointFlags(cmd)
	point.inexactFlag(cmd)
	if err := cmd.ParseFlags(from.Flags); err != nil {
		return b, err
	}
	o := restore.Options{
		Cluster: point.cluster, AllowInexact: point.inexact, Backup: point.backup, AtBackup: point.backup != "", Logger: slog.New(slog.DiscardHandler),
	}
	if o.Moment, err = point.recoveryTarget(); err != nil {
		return b, err
	}
	if from.Key != nil {
		if o.Keys, err = archive.ParseKeys(from.Key); err != nil {
			return b, err
		}
	}
	if o.Store, err = archive.Open(from.From, archive.Options{CredentialsFile: credentialsFile}); err != nil {
		return b, err
	}
	d, err := restore.Describe(ctx, o)
	if errors.Is(err, archive.ErrWrongKey) {
		reason, _ := hint.Split(err)
		err = hint.Add(errors.New(reason), "give the key file of these backups with --key-file")
	}
	if err != nil {
		return b, err
	}
	b = host.Backup{Cluster: d.Cluster, Release: d.Release, Bytes: d.Bytes, Options: d.Options, Encrypted: d.Encrypted}
	b.Keys.Latest, b.Keys.Retired, err = archive.UsedKeys(ctx, o.Store, d.Cluster)
	return b, err
}
