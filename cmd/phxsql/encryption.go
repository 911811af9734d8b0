package main

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/platform/display"
)

// plainTablesShown limits the list of tables in text output.
const plainTablesShown = 10

func encryptionCommand(std stdio) *cobra.Command {
	return group("encryption", "Manage encryption at rest",
		encryptionStatusCommand(std), encryptionConvertCommand(std), encryptionRotateCommand(std), encryptionDecryptCommand(std))
}

// failUnless gives a command the exit code for an unhealthy cluster, if ok is false after it has run.
func failUnless(ok *bool) func(*cobra.Command, []string) error {
	return func(*cobra.Command, []string) error {
		if !*ok {
			return &exitError{exitUnhealthy}
		}
		return nil
	}
}

func encryptionStatusCommand(std stdio) *cobra.Command {
	var complete bool
	return apiCommand(&cobra.Command{
		Use:   "status",
		Short: "Show what each member stores without encryption",
		Long: `Show what each member stores without encryption. The exit code is 4 unless all members have been
checked and are encrypted.`,
		Args:     noArgs,
		PostRunE: failUnless(&complete),
	}, std.out, func(ctx context.Context, c *api.Client, _ []string) (api.EncryptionReport, error) {
		report, err := api.GetEncryption.Call(ctx, c)
		complete = report.Complete()
		return report, err
	}, renderEncryption)
}

func renderEncryption(w io.Writer, r api.EncryptionReport) error {
	t := newTable(w)
	fmt.Fprintln(t, "ID\tNAME\tSTATE\tKEY CREATED\tNOT ENCRYPTED")
	for _, m := range r.Members {
		created, plain := "", slices.Clone(m.Plain)
		if !m.KeyCreated.IsZero() {
			created = m.KeyCreated.Local().Format(time.DateTime)
		}
		if m.State == api.EncryptionOff {
			plain = []string{"everything"}
		}
		if m.Reason != "" {
			plain = append(plain, "unknown: "+string(m.Reason))
		}
		fmt.Fprintf(t, "%d\t%s\t%s\t%s\t%s\n", m.ID, m.Name, encryptionState(m.State), orDash(created), orDash(singleLine(strings.Join(plain, "; "))))
	}
	if err := t.Flush(); err != nil {
		return err
	}
	renderUnencryptable(w, r.Members)
	renderSharedVolumes(w, r.Members)
	if !r.Enabled {
		fmt.Fprintf(w, "\ntable encryption begins when all members run with %s, unless backup.public_key is none\n", config.KeyDirKey)
	} else if len(r.Tables) > 0 {
		fmt.Fprintf(w, "\n'phxsql encryption convert' encrypts %s\n", plainTablesText(r.Tables))
	} else if !r.Converted() {
		fmt.Fprintln(w, "\n"+whyNotConverted(r))
	}
	return nil
}

// whyNotConverted explains a report in which a member is not converted, although the master lists no table.
func whyNotConverted(r api.EncryptionReport) string {
	if r.Replicating {
		return "this cluster replicates from another, and cannot convert tables itself: convert the source, or this cluster after its promotion or cut-over"
	}
	return "members finish the conversion when the master accepts writes and they have caught up with it; see 'phxsql status'"
}

func renderSharedVolumes(w io.Writer, members []api.MemberEncryption) {
	var names []string
	for _, m := range members {
		if m.SharedVolume {
			names = append(names, m.Name)
		}
	}
	if len(names) > 0 {
		fmt.Fprintf(w, "\nthe keys share a volume with the data on %s, so a copy of that volume can be decrypted;\n", strings.Join(names, ", "))
		fmt.Fprintf(w, "such a member counts as encrypted only with %s = true\n", config.AcceptSharedVolumeKey)
	}
}

func renderUnencryptable(w io.Writer, members []api.MemberEncryption) {
	names := map[string][]string{}
	for _, m := range members {
		for _, files := range m.Unencryptable {
			names[files] = append(names[files], m.Name)
		}
	}
	if len(names) > 0 {
		fmt.Fprintln(w, "\nMySQL cannot encrypt:")
	}
	for _, files := range slices.Sorted(maps.Keys(names)) {
		fmt.Fprintf(w, "  on %s: %s\n", strings.Join(names[files], ", "), singleLine(files))
	}
}

func encryptionState(state string) string { return strings.ReplaceAll(state, "_", " ") }

// plainTablesText names the largest tables of a list that is sorted by size.
func plainTablesText(tables []api.PlainTable) string {
	var names []string
	for _, t := range slices.Backward(tables) {
		names = append(names, qualified(t.TableName)+" ("+display.Size(t.Bytes)+")")
	}
	return display.List(names, plainTablesShown)
}

// renderEncryptionLine summarizes the members' states for 'phxsql status', if any member has keys.
func renderEncryptionLine(w io.Writer, st api.Status) {
	if !slices.ContainsFunc(st.Members, func(m api.MemberStatus) bool { return m.Encryption != nil }) {
		return
	}
	var states []string
	for _, m := range st.Members {
		state := api.EncryptionOff
		if !m.Alive {
			state = api.EncryptionNotChecked
		} else if m.Encryption != nil {
			state = m.Encryption.State
		}
		states = append(states, m.DisplayName()+" "+encryptionState(state))
	}
	fmt.Fprintf(w, "\nencryption at rest: %s\n", strings.Join(states, ", "))
}

func encryptionRotateCommand(std stdio) *cobra.Command {
	var complete bool
	return apiCommand(&cobra.Command{
		Use:   "rotate",
		Short: "Rotate the keys of all members",
		Long: `Rotate the keys of all members: each node's own, and MySQL's master keys. No table is copied, and
backups remain valid. The command first checks the key volumes of all members, and stops at the
first failure. It skips members that are down. The exit code is 4 if a member has not rotated its
keys. The command is safe to interrupt and repeat.`,
		Args:     noArgs,
		PostRunE: failUnless(&complete),
	}, std.out, func(ctx context.Context, c *api.Client, _ []string) (api.KeyRotation, error) {
		res, err := api.RotateKeys.Call(ctx, c, api.RotateRequest{By: c.By})
		complete = len(res.Members) > 0 && !slices.ContainsFunc(res.Members, func(m api.MemberRotation) bool { return m.Failed != "" })
		return res, err
	}, renderKeyRotation)
}

func renderKeyRotation(w io.Writer, res api.KeyRotation) error {
	for _, m := range res.Members {
		if m.Failed == "" {
			fmt.Fprintf(w, "%s has new keys\n", m.Name)
		} else {
			fmt.Fprintf(w, "%s has NOT rotated its keys: %s\n", m.Name, singleLine(string(m.Failed)))
		}
	}
	return nil
}
