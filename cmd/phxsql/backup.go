package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/display"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/recovery/archive"
	"github.com/phxsql/phxsql/internal/recovery/backup"
	"github.com/phxsql/phxsql/internal/recovery/restore"
)

func backupCommand(io stdio) *cobra.Command {
	return collection("backup", "Create, list and test backups, and generate their keys", backupListCommand(io), backupStatusCommand(io),
		backupCheckCommand(io), backupHistoryCommand(io), backupNowCommand(io), backupTestRestoreCommand(io), backupKeyCommand(io))
}

func backupListCommand(io stdio) *cobra.Command {
	var t target
	var b backupTarget
	var output format
	cmd := &cobra.Command{
		Use:   "list",
		Short: "Show the restorable time ranges and the sizes of the backups",
		Long: `Show the time ranges that are available for point-in-time recovery, the keys that they need, and
the sizes of the backups. By default a node of the cluster reads the backup target. With --from, the
command reads it directly and needs no cluster.`,
		Example: "  phxsql backup list\n  phxsql backup list --from /mnt/backup",
		Args:    noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			list, err := listBackups(cmd.Context(), &t, &b)
			if err != nil {
				return err
			}
			return output.print(io.out, list, func() { renderBackups(io.out, list, time.Local) })
		},
	}
	t.flags(cmd)
	b.flags(cmd)
	outputFlag(cmd, &output)
	return cmd
}

func listBackups(ctx context.Context, t *target, b *backupTarget) (list api.BackupList, err error) {
	if b.from == "" && b.asOf == "" {
		err = t.use(func(c *api.Client) error {
			list, err = api.ListBackups.Call(ctx, c)
			return err
		})
		return list, err
	}
	store, err := b.open(archive.Options{RetryFor: archive.RetryInteractive})
	if err != nil {
		return api.BackupList{}, err
	}
	clusters, err := backup.List(ctx, store, "")
	if err != nil {
		return api.BackupList{}, err
	}
	if len(clusters) == 0 && b.asOf != "" {
		return api.BackupList{}, archive.NoBackups(store)
	}
	from, err := targetAsOf(b.from, b.asOf)
	return api.BackupList{Target: from, Clusters: clusters}, err
}

// timestampLayout is the format in which points in time are printed. parseTimestamp accepts it as
// input.
const timestampLayout = "2006-01-02 15:04:05 MST"

// exactTimestampLayout has the precision of commit times.
const exactTimestampLayout = "2006-01-02 15:04:05.000000 MST"

func renderBackups(w io.Writer, list api.BackupList, zone *time.Location) {
	fmt.Fprintf(w, "backups in %s\n", list.Target)
	if len(list.Clusters) == 0 {
		fmt.Fprintln(w, "\nno backups yet")
	}
	for _, c := range list.Clusters {
		self := ""
		if c.Self {
			self = " (this one)"
		}
		fmt.Fprintf(w, "\ncluster %s%s, full backups: %d (%s), log: %s\n",
			c.Cluster, self, c.FullBackups, display.Size(c.CopyBytes), display.Size(c.LogBytes))
		if len(c.Members) > 0 {
			fmt.Fprintf(w, "  members: %s\n", strings.Join(c.Members, ", "))
		}
		if t := c.Timeline; t != nil && t.Began.IsZero() {
			fmt.Fprintf(w, "  timeline %s\n", t.ID)
		} else if t != nil {
			fmt.Fprintf(w, "  timeline %s, since %s: %s\n", t.ID, t.Began.In(zone).Format(timestampLayout), t.Reason)
		}
		renderBackupDefects(w, c)
		for _, kept := range c.LongTerm {
			fmt.Fprintf(w, "  full backup of %s: restore --backup %s\n", kept.At.In(zone).Format(timestampLayout), kept.ID)
		}
		for _, r := range c.Ranges {
			// Round the start of the range up to a whole second. The output omits fractions of a
			// second, so it could otherwise show a time that is too early to restore.
			from := r.From.Add(time.Second - time.Nanosecond).Truncate(time.Second)
			layout := timestampLayout
			if from.After(r.To) { // the range contains no whole second
				from = r.From
				layout = exactTimestampLayout
			}
			fmt.Fprintf(w, "  restorable to any moment from %s to %s\n", from.In(zone).Format(layout), r.To.In(zone).Format(layout))
		}
		renderBackupKeys(w, c.KeyPeriods, zone)
		if len(c.Ranges) > 0 {
			fmt.Fprintf(w, "  %s\n", trialText(c.Trial, func(t time.Time) string { return "at " + t.In(zone).Format(timestampLayout) }))
		}
	}
	damaged := slices.ContainsFunc(list.Clusters, func(c api.BackupCluster) bool { return len(c.Defects) > 0 })
	if strings.Contains(list.Target, "://") && (damaged || len(list.Clusters) == 0) {
		fmt.Fprintf(w, "\n%s\n", archive.HistoryHint)
	}
}

func renderBackupKeys(w io.Writer, periods []api.BackupKeyPeriod, zone *time.Location) {
	if len(periods) > 0 && !slices.ContainsFunc(periods, func(p api.BackupKeyPeriod) bool { return !slices.Equal(p.Keys, periods[0].Keys) }) {
		fmt.Fprintf(w, "  keys: %s\n", backupKeysText(periods[0].Keys))
		return
	}
	for _, p := range periods {
		from := p.From.Add(time.Second - time.Nanosecond).Truncate(time.Second)
		when := "at " + p.To.In(zone).Format(timestampLayout)
		if from.Before(p.To) {
			when = "from " + from.In(zone).Format(timestampLayout) + " to " + p.To.In(zone).Format(timestampLayout)
		}
		fmt.Fprintf(w, "  keys %s: %s\n", when, backupKeysText(p.Keys))
	}
}

func backupKeysText(keys []string) string {
	if len(keys) == 0 {
		return "none (not encrypted)"
	}
	names := slices.Clone(keys)
	for n, key := range keys {
		if key == archive.UnknownKey {
			names[n] = "those used before release 1.2 (not recorded)"
		} else if strings.Contains(key, ",") {
			names[n] = "(" + strings.ReplaceAll(key, ",", " or ") + ")"
		}
	}
	return strings.Join(names, " and ")
}

func renderBackupDefects(w io.Writer, c api.BackupCluster) {
	for _, defect := range c.Defects {
		fmt.Fprintf(w, "  missing or damaged: %s\n", defect)
	}
	switch {
	case c.FullBackups == 0 && len(c.Defects) == 0:
		fmt.Fprintln(w, "  nothing can be restored yet: the first full backup is not complete")
	case len(c.Ranges)+len(c.LongTerm) == 0:
		fmt.Fprintf(w, "  nothing can be restored: %s\n", c.Unrestorable)
	case c.Unrestorable != "":
		fmt.Fprintf(w, "  the latest point in time cannot be restored: %s\n", c.Unrestorable)
	}
}

// keyUsage is the help text of --key-file.
const keyUsage = "key file written by 'phxsql backup key'"

func backupCheckCommand(io stdio) *cobra.Command {
	var b backupTarget
	var key string
	cmd := &cobra.Command{
		Use:   "check --from TARGET --key-file FILE",
		Short: "Check the checksums of all backups and report damaged objects",
		Long: `Read all backups and check their checksums, without restoring anything. The command fails if an object is missing or
damaged, or if the latest point in time cannot be restored. If the target is writable, the
command marks damaged objects there, and the cluster replaces them. It needs the secret key, so
run it outside the cluster.`,
		Example: "  phxsql backup check --from /mnt/backup --key-file backup.key",
		Args:    noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			store, err := b.open(transferOptions(io.err))
			if err != nil {
				return err
			}
			keys, err := archive.ReadKeys(key)
			if err != nil {
				return err
			}
			return checkBackups(cmd.Context(), io, store, keys)
		},
	}
	b.flags(cmd)
	cmd.Flags().StringVar(&key, "key-file", "", keyUsage)
	return cmd
}

func checkBackups(ctx context.Context, io stdio, store archive.Store, keys archive.Keys) error {
	names, err := archive.Clusters(ctx, store)
	if err != nil {
		return err
	}
	if len(names) == 0 {
		return hint.Usage(hint.Split(archive.NoBackups(store)))
	}
	damaged := 0
	for _, name := range names {
		damages, err := checkArchive(ctx, io, archive.Of(store, name), keys)
		if err != nil {
			return fmt.Errorf("check the backups of cluster %s: %w", name, err)
		}
		for _, d := range damages {
			fmt.Fprintf(io.out, "cluster %s: %v\n", name, d)
		}
		damaged += len(damages)
		if len(damages) == 0 {
			fmt.Fprintf(io.out, "cluster %s: all backups are intact\n", name)
		}
	}
	if damaged > 0 {
		return hint.Add(fmt.Errorf("problems in the backups: %d", damaged),
			"'phxsql backup list' shows what can still be restored; 'phxsql backup now' makes a new full backup")
	}
	return nil
}

// checkArchive reads the backups of one cluster, and returns the defects that it finds.
func checkArchive(ctx context.Context, io stdio, a *archive.Archive, keys archive.Keys) ([]error, error) {
	printer := progressPrinter{w: io.err, at: time.Now()}
	v, err := a.Check(ctx, keys, func(done, total int64) {
		printer.print("", fmt.Sprintf("cluster %s: %s of %s", a.Cluster, display.Size(done), display.Size(total)))
	})
	if err != nil {
		return nil, err
	}
	if err := v.SaveDamage(ctx); err != nil {
		fmt.Fprintf(io.err, "cluster %s: 'status' and 'backup list' will not show this result: %v\n", a.Cluster, err)
	}
	problems := v.Defects()
	if err := v.CheckLatest(); err != nil {
		problems = append(problems, fmt.Errorf("the latest point in time cannot be restored: %w", err))
	}
	if v.TestRestore.Failure != "" {
		problems = append(problems, fmt.Errorf("the last test restore failed: %q", v.TestRestore.Failure))
	}
	return problems, nil
}

func backupNowCommand(std stdio) *cobra.Command {
	return apiCommand(&cobra.Command{
		Use:   "now",
		Short: "Start a full backup now",
		Args:  noArgs,
	}, std.out, func(ctx context.Context, c *api.Client, _ []string) (api.BackupResult, error) {
		return backup.Request(ctx, c, api.StartBackup)
	}, func(w io.Writer, res api.BackupResult) error {
		_, err := fmt.Fprintf(w, "node %d is taking a full backup: 'phxsql backup status' shows the progress\n", res.Member)
		return err
	})
}

func backupKeyCommand(io stdio) *cobra.Command {
	return &cobra.Command{
		Use:   "key FILE",
		Short: "Generate a key pair for backup encryption and write it to a new file",
		Long: `Generate a key pair for backup encryption and write it to a new file. The cluster receives only
the public key. For test restores, one node keeps the keys of the newest backup in memory. No other
restore is possible without this file: keep two copies, both separate from the backups.`,
		Example: "  phxsql backup key backup.key",
		Args:    oneArg,
		RunE: func(_ *cobra.Command, args []string) error {
			public, err := createBackupKey(args[0])
			if err != nil {
				return err
			}
			fmt.Fprintf(io.out, "%s contains the key pair: store it in two places outside the cluster\n\n"+
				"configure the cluster with the public key:\n  phxsql config set backup.public_key %s backup.target TARGET\n",
				args[0], public)
			return nil
		},
	}
}

// backupLine returns the backup summary line of 'phxsql status'.
func backupLine(st api.Status, b api.Backup) string {
	s := "backups: "
	if b.Unexamined {
		return s + "the contents of " + b.Target + " are not known yet"
	}
	switch at := st.LatestRestorePoint(); {
	case b.Unrestorable != "" && at.IsZero():
		s += "nothing can be restored from " + b.Target
	case b.Unrestorable != "":
		s += fmt.Sprintf("the last %s cannot be restored from %s", shortTime(max(0, st.Time.Sub(at))), b.Target)
	case at.IsZero():
		s += "the log is not archived in " + b.Target + " yet"
	default:
		s += fmt.Sprintf("the log is archived up to %s ago in %s", shortTime(max(0, st.Time.Sub(at))), b.Target)
	}
	if t := b.Timeline; t != nil {
		s += fmt.Sprintf("; timeline %s began %s ago (see phxsql backup list)", t.ID, shortTime(max(0, st.Time.Sub(t.Began))))
	}
	if b.Defects > 0 {
		s += fmt.Sprintf("; missing or damaged objects: %d (see phxsql backup list)", b.Defects)
	}
	if c := b.FullBackupProgress; c != nil && c.Bytes == 0 && c.Staged > 0 {
		s += fmt.Sprintf("; a full backup is in progress, %s of %s staged for the upload", display.Size(c.Staged), display.Size(c.Total))
	} else if c != nil {
		s += fmt.Sprintf("; a full backup is in progress, %s of %s", display.Size(c.Bytes), display.Size(c.Total))
	}
	switch {
	case b.FullBackups == 0 && b.FullBackupProgress != nil:
		return s
	case b.FullBackups == 0:
		return s + "; there is no full backup yet"
	}
	s += fmt.Sprintf("; the latest full backup is %s old", shortTime(max(0, st.Time.Sub(b.LastFullBackup))))
	if b.TrialProgress != nil {
		return s + "; a test restore is running, " + restoreLine(restore.Progress(*b.TrialProgress))
	}
	if b.TrialRunning {
		return s + "; a test restore is running"
	}
	return s + "; " + trialText(b.Trial, func(t time.Time) string { return shortTime(max(0, st.Time.Sub(t))) + " ago" })
}

// trialText describes the result and the time of the latest test restore.
func trialText(t *api.BackupTrial, when func(time.Time) string) string {
	switch {
	case t == nil:
		return "no test restore has run yet"
	case t.Defect == "" && t.Partial:
		return "the test restore " + when(t.At) + " succeeded; only some rows were compared, and they matched"
	case t.Defect == "":
		return "the test restore " + when(t.At) + " succeeded, and all rows matched"
	case t.LastSuccess.IsZero():
		return "the test restore " + when(t.At) + " failed: " + string(t.Defect)
	}
	return "the test restore " + when(t.At) + " failed: " + string(t.Defect) + "; the last successful test restore ended " + when(t.LastSuccess)
}

// createBackupKey writes a new key pair to a file that must not exist, and returns the public key.
func createBackupKey(path string) (string, error) {
	public, text, err := archive.NewKey()
	if err != nil {
		return "", err
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if errors.Is(err, os.ErrExist) {
		return "", hint.Usage(path+" already exists", "backups encrypted with its key still need it: choose another file")
	}
	if err != nil {
		return "", fmt.Errorf("write the keys: %w", err)
	}
	_, err = f.Write(text)
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return "", fmt.Errorf("write the keys: %w", err)
	}
	return public, nil
}
