package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/recovery/archive"
	"github.com/phxsql/phxsql/internal/recovery/backup"
)

func backupCommand(io stdio) *cobra.Command {
	return group("backup", "Create, list and verify backups, and generate their keys", backupListCommand(io), backupCheckCommand(io), backupNowCommand(io), backupVerifyCommand(io), backupKeyCommand(io))
}

// backupTarget names a target on the command line, for when no cluster can be asked.
type backupTarget struct {
	from, credentials string
}

func (b *backupTarget) flags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&b.from, "from", "", "the target: a folder, or s3://BUCKET/FOLDER?endpoint=https://HOST")
	cmd.Flags().StringVar(&b.credentials, "credentials-file", "", "file with the access keys of an object store; without it, those of the environment")
}

func (b *backupTarget) open() (archive.Store, error) {
	keys, err := archive.ReadAccessKeys(b.credentials)
	if err != nil {
		return nil, err
	}
	return archive.Open(b.from, keys)
}

func backupListCommand(io stdio) *cobra.Command {
	var t target
	var b backupTarget
	var output string
	cmd := &cobra.Command{
		Use:   "list",
		Short: "Show which moments can be restored, and how large the backups are",
		Long: `Show which moments can be restored, and how large the backups are. A node of the cluster
looks; with --from this command does, and needs no cluster.`,
		Example: "  phxsql backup list\n  phxsql backup list --from /mnt/backup",
		Args:    noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := checkOutput(output); err != nil {
				return err
			}
			list, err := listBackups(cmd.Context(), &t, &b)
			if err != nil {
				return err
			}
			if output == "json" {
				return printJSON(io.out, list)
			}
			renderBackups(io.out, list, time.Local)
			return nil
		},
	}
	t.flags(cmd)
	b.flags(cmd)
	outputFlag(cmd, &output)
	return cmd
}

func listBackups(ctx context.Context, t *target, b *backupTarget) (api.BackupList, error) {
	if b.from == "" {
		c, err := t.connect()
		if err != nil {
			return api.BackupList{}, err
		}
		defer c.Close()
		return c.Backups(ctx)
	}
	store, err := b.open()
	if err != nil {
		return api.BackupList{}, err
	}
	clusters, err := backup.List(ctx, store, "")
	return api.BackupList{Target: b.from, Clusters: clusters}, err
}

// momentForm is how moments are written for people, and read from them.
const momentForm = "2006-01-02 15:04:05 MST"

func renderBackups(w io.Writer, list api.BackupList, zone *time.Location) {
	fmt.Fprintf(w, "backups in %s\n", list.Target)
	if len(list.Clusters) == 0 {
		fmt.Fprintln(w, "\nthere are none yet")
	}
	for _, c := range list.Clusters {
		self := ""
		if c.Self {
			self = " (this one)"
		}
		fmt.Fprintf(w, "\ncluster %s%s, copies of the data: %d (%s), log: %s\n", c.Cluster, self, c.Copies, sizeText(c.CopyBytes), sizeText(c.LogBytes))
		if len(c.Ranges) == 0 {
			fmt.Fprintln(w, "  nothing can be restored yet: the first copy is not complete")
		}
		for _, r := range c.Ranges {
			// Whole seconds within the range, so that what is shown can be asked for.
			from := r.From.Add(time.Second - time.Nanosecond).Truncate(time.Second)
			fmt.Fprintf(w, "  any moment from %s to %s\n", from.In(zone).Format(momentForm), r.To.In(zone).Format(momentForm))
		}
		if len(c.Ranges) > 0 {
			fmt.Fprintf(w, "  %s\n", trialText(c.Trial, func(t time.Time) string { return "at " + t.In(zone).Format(momentForm) }))
		}
	}
}

// keyUsage explains --key.
const keyUsage = "the file that 'phxsql backup key' has written"

func backupCheckCommand(io stdio) *cobra.Command {
	var b backupTarget
	var key string
	cmd := &cobra.Command{
		Use:   "check --from TARGET --key FILE",
		Short: "Read all backups, and name what is damaged",
		Long: `Read all backups, and name what is damaged: every object has a checksum. It needs no cluster, and
takes the key, so let a machine do it now and then that is none of the cluster.`,
		Example: "  phxsql backup check --from /mnt/backup --key backup.key",
		Args:    noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if b.from == "" {
				return &usageError{"no target is named", "--from /mnt/backup, or whatever the cluster's setting backup.target is"}
			}
			store, err := b.open()
			if err != nil {
				return err
			}
			keys, err := readKey(key)
			if err != nil {
				return err
			}
			return checkBackups(cmd.Context(), io, store, keys)
		},
	}
	b.flags(cmd)
	cmd.Flags().StringVar(&key, "key", "", keyUsage)
	return cmd
}

func checkBackups(ctx context.Context, io stdio, store archive.Store, keys archive.Keys) error {
	names, err := archive.Clusters(ctx, store)
	if err != nil {
		return err
	}
	if len(names) == 0 {
		return &usageError{"the target has no backups", "it is named as in the cluster's setting backup.target"}
	}
	damaged := 0
	for _, name := range names {
		told := time.Now()
		damages, err := archive.Of(store, name).Check(ctx, keys, func(done, total int64) {
			if time.Since(told) > 5*time.Second {
				told = time.Now()
				fmt.Fprintf(io.err, "cluster %s: %s of %s\n", name, sizeText(done), sizeText(total))
			}
		})
		if err != nil {
			return fmt.Errorf("check the backups of cluster %s: %w", name, err)
		}
		for _, d := range damages {
			fmt.Fprintf(io.out, "cluster %s: %v\n", name, d)
		}
		if damaged += len(damages); len(damages) == 0 {
			fmt.Fprintf(io.out, "cluster %s: everything is whole\n", name)
		}
	}
	if damaged > 0 {
		return hint.Add(fmt.Errorf("damaged parts of the backups: %d", damaged), "'phxsql backup now' makes a new copy; moments that need a damaged part cannot be restored")
	}
	return nil
}

func backupNowCommand(std stdio) *cobra.Command {
	return asked(&cobra.Command{
		Use:   "now",
		Short: "Have a copy of the data sent to the target at once",
		Args:  noArgs,
	}, std.out, func(ctx context.Context, c *api.Client, _ []string) (api.BackupResult, error) {
		return c.BackupNow(ctx, api.BackupRequest{By: whoAsks()})
	}, func(w io.Writer, res api.BackupResult) error {
		_, err := fmt.Fprintf(w, "node %d makes a copy: 'phxsql status' shows how far it is\n", res.Member)
		return err
	})
}

func backupVerifyCommand(std stdio) *cobra.Command {
	return asked(&cobra.Command{
		Use:   "verify",
		Short: "Have the newest backup restored aside at once, and all rows compared",
		Long: `Have the newest backup restored aside at once, and all rows compared with the cluster's. A follower
does it, from what lies in the target, at the pace of copies; the cluster goes on. It does so by
itself, too, as often as backup.verify says.`,
		Args: noArgs,
	}, std.out, func(ctx context.Context, c *api.Client, _ []string) (api.BackupResult, error) {
		return c.VerifyBackup(ctx, api.BackupRequest{By: whoAsks()})
	}, func(w io.Writer, res api.BackupResult) error {
		_, err := fmt.Fprintf(w, "node %d restores the newest backup aside: 'phxsql status' shows what comes of it\n", res.Member)
		return err
	})
}

func backupKeyCommand(io stdio) *cobra.Command {
	return &cobra.Command{
		Use:   "key FILE",
		Short: "Write a new pair of keys for backups to a file that does not exist yet",
		Long: `Write a new pair of keys for backups to a file that does not exist yet. The cluster gets the
public key only: what it encrypts it cannot read. Without the file nobody can restore anything, so
keep it in two places, and none of them beside the backups.`,
		Example: "  phxsql backup key backup.key",
		Args:    oneArg,
		RunE: func(_ *cobra.Command, args []string) error {
			public, text, err := archive.NewKey()
			if err != nil {
				return err
			}
			f, err := os.OpenFile(args[0], os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
			if errors.Is(err, os.ErrExist) {
				return &usageError{args[0] + " exists already", "backups that are made for its key need it: choose another file"}
			}
			if err != nil {
				return fmt.Errorf("write the keys: %w", err)
			}
			_, err = f.Write(text)
			if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
				return fmt.Errorf("write the keys: %w", err)
			}
			fmt.Fprintf(io.out, "%s holds the keys: keep it away from the cluster, in two places\n\nthe cluster gets the public one:\n  phxsql config set backup.public_key %s backup.target TARGET\n", args[0], public)
			return nil
		},
	}
}

// backupLine says how the backups are.
func backupLine(st api.Status, b api.Backup) string {
	s := "backups: "
	switch at := st.BackupAt(); {
	case at.IsZero():
		s += "the log is not in " + b.Target + " yet"
	default:
		s += fmt.Sprintf("everything until %s ago is in %s", shortTime(max(0, st.Time.Sub(at))), b.Target)
	}
	if c := b.Copying; c != nil {
		s += fmt.Sprintf("; a copy of the data is on its way, %s of %s", sizeText(c.Bytes), sizeText(c.Total))
	}
	switch {
	case b.Copies == 0 && b.Copying != nil:
		return s
	case b.Copies == 0:
		return s + "; there is no copy of the data yet"
	}
	s += fmt.Sprintf("; the newest copy of the data is %s old", shortTime(max(0, st.Time.Sub(b.Copied))))
	if b.Trying {
		return s + "; it is restored on trial now"
	}
	return s + "; " + trialText(b.Trial, func(t time.Time) string { return shortTime(max(0, st.Time.Sub(t))) + " ago" })
}

// trialText says what came of the newest trial restore, and when.
func trialText(t *api.BackupTrial, when func(time.Time) string) string {
	switch {
	case t == nil:
		return "none was restored on trial yet"
	case t.Wrong == "":
		return "restored on trial " + when(t.At) + ", and all rows were right"
	case t.Good.IsZero():
		return "restored on trial " + when(t.At) + ": " + t.Wrong
	}
	return "restored on trial " + when(t.At) + ": " + t.Wrong + "; the last good trial ended " + when(t.Good)
}
