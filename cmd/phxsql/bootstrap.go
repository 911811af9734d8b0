package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/mysql/sqlfile"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/recovery/archive"
	"github.com/phxsql/phxsql/internal/recovery/restore"
)

const (
	// targetCheckLimit is the timeout for listing the clusters that have backups in the backup
	// target.
	targetCheckLimit = 30 * time.Second
	// restoreRetryFor is how long a restore retries when the object store fails.
	restoreRetryFor = 5 * time.Minute
)

// origin implements bootstrap.Origin. It supplies the initial data of a new cluster, which either
// starts empty or is restored from a backup.
type origin struct {
	cfg config.Config
	log *slog.Logger
}

// Check returns an error if the nodes must not create a new cluster. Hosts that have lost all their
// disks look like new hosts. The operator's permission must therefore be current, and backup.target
// must hold no backups of an earlier cluster.
func (o origin) Check(ctx context.Context) error {
	if b, now := o.cfg.Bootstrap, time.Now(); !b.MayCreate(now) {
		return creationNotAllowed(b, now)
	}
	if o.cfg.Bootstrap.RestoreFrom == "" {
		if _, err := o.password(); err != nil {
			return err
		}
		if err := o.checkSQLFile(); err != nil {
			return fmt.Errorf("bootstrap.sql_file: %w", err)
		}
	}
	if o.cfg.Backup.Target == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, targetCheckLimit)
	defer cancel()
	store, err := archive.Open(o.cfg.Backup.Target, archive.Options{CredentialsFile: o.cfg.Backup.CredentialsFile})
	if err != nil {
		return err
	}
	clusters, err := archive.Clusters(ctx, store)
	if err != nil {
		return fmt.Errorf("look for backups of an earlier cluster: %w", err)
	}
	if len(clusters) > 0 {
		return hint.Add(
			fmt.Errorf("all hosts are empty, but backup.target holds backups of cluster %s", strings.Join(clusters, ", ")),
			"give the new cluster an unused backup.target; to recover the data, also set bootstrap.restore_from to the present one",
		)
	}
	return nil
}

// creationNotAllowed explains why Bootstrap.MayCreate is false.
func creationNotAllowed(b config.Bootstrap, now time.Time) error {
	if !b.Create {
		return hint.Add(errors.New("all hosts are empty, and bootstrap.create is false"), "attach the members' disks, or set it to true to start over")
	}
	state := "is not set"
	if b.CreateUntil != "" {
		state = "has passed (" + b.CreateUntil + ")"
	}
	return hint.Add(errors.New("all hosts are empty, and bootstrap.create_until "+state), fmt.Sprintf(
		"if a cluster has existed, attach its disks, or also set bootstrap.restore_from; to create a cluster, set bootstrap.create_until = %q "+
			"(in the Helm chart: bootstrap.create), and restart the node", now.Add(time.Hour).UTC().Format(time.RFC3339)))
}

// password reads the password of the first account.
func (o origin) password() (string, error) {
	password, err := (&passwordSource{file: o.cfg.Bootstrap.PasswordFile}).read(nil)
	if err != nil {
		return "", err
	}
	return password, api.CheckAccount(o.cfg.Bootstrap.User, password)
}

func (o origin) checkSQLFile() error {
	if o.cfg.Bootstrap.SQLFile == "" {
		return nil
	}
	_, err := sqlfile.Read(o.cfg.Bootstrap.SQLFile)
	return err
}

// Fill restores a backup into the data directory, if bootstrap.restore_from names a backup target.
func (o origin) Fill(ctx context.Context, cfg config.Config) error {
	b := cfg.Bootstrap
	if b.RestoreFrom == "" {
		return nil
	}
	store, err := archive.Open(b.RestoreFrom, archive.Options{CredentialsFile: cfg.Backup.CredentialsFile, RetryFor: restoreRetryFor})
	if err != nil {
		return err
	}
	keys, err := archive.ReadKeys(b.RestoreKeyFile)
	if err != nil {
		return err
	}
	in, err := cfg.FindEngine(ctx)
	if err != nil {
		return err
	}
	at, _ := b.RestoreTime() // the time was validated when the configuration was loaded
	res, err := restore.Run(ctx, restore.Options{
		Store: store, Cluster: b.RestoreCluster, Moment: archive.RecoveryTarget{At: at}, Keys: keys,
		Config: cfg, Group: datadir.LogGroup, Install: in, Logger: o.log,
		OnProgress: func(p restore.Progress) { o.log.Info("restoring", telemetry.KeyState, restoreLine(p)) },
	})
	if err != nil {
		return fmt.Errorf("restore bootstrap.restore_from: %w", err)
	}
	o.log.Info("backup restored", telemetry.KeyFrom, res.From, telemetry.KeyCluster, res.Cluster, telemetry.KeyGTIDs, res.Executed.String())
	if res.Events > 0 {
		o.log.Warn("scheduled events are paused", telemetry.KeyCount, res.Events, telemetry.KeyHint, "phxsql config set "+config.RunEventsKey+" true")
	}
	return nil
}
