package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/api"
)

// backupStatus is the part of the cluster's status that concerns backups.
type backupStatus struct {
	// Member writes the backups. It and Backup are absent while no running member does.
	Member string      `json:"member,omitempty"`
	Backup *api.Backup `json:"backup,omitempty"`
	// RestorableTo is the latest point in time that can be restored.
	RestorableTo time.Time       `json:"restorable_to,omitzero"`
	Problems     []backupProblem `json:"problems"`

	summary string
}

// backupProblem is a problem or a notice, with the name of the member that reports it, or "cluster".
type backupProblem struct {
	Member string `json:"member"`
	api.Problem
}

func backupStatusCommand(std stdio) *cobra.Command {
	return apiCommand(&cobra.Command{
		Use:   "status",
		Short: "Show the state of the log archive, the full backups and the test restores",
		Long: `Show which member writes the backups, how far the log is archived, the latest full backup, the
latest test restore, and the problems of the backups. Unlike 'phxsql backup list', the command does
not read the backup target.`,
		Args: noArgs,
	}, std.out, func(ctx context.Context, c *api.Client, _ []string) (backupStatus, error) {
		st, err := c.Status(ctx)
		return backupsIn(st), err
	}, renderBackupStatus)
}

func backupsIn(st api.Status) backupStatus {
	res := backupStatus{
		RestorableTo: st.LatestRestorePoint(), Problems: []backupProblem{},
		summary: "no reachable member is writing backups",
	}
	add := func(who string, problems []api.Problem) {
		for _, p := range problems {
			if strings.HasPrefix(p.Name, "backup") {
				res.Problems = append(res.Problems, backupProblem{who, p})
			}
		}
	}
	add("cluster", st.Problems)
	for _, m := range st.Members {
		if !m.Alive {
			continue
		}
		add(m.DisplayName(), slices.Concat(m.Problems, m.Notices))
		if m.Backup != nil && res.Backup == nil {
			res.Member, res.Backup = m.DisplayName(), m.Backup
			res.summary = res.Member + " writes the " + backupLine(st, *m.Backup)
		}
	}
	return res
}

func renderBackupStatus(w io.Writer, res backupStatus) error {
	_, err := fmt.Fprintln(w, res.summary)
	for _, p := range res.Problems {
		renderProblem(w, p.Member, p.Problem)
	}
	return err
}
