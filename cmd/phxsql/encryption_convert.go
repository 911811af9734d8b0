package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/display"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/platform/retry"
)

// conversionWait is how long the followers may take to finish a conversion before the command reports them.
const conversionWait = time.Minute

// The risks of a conversion.
const (
	riskBlockedWrites = "blocked_writes"
	riskLostFeatures  = "lost_features"
)

// conversion is one run of 'phxsql encryption convert'.
type conversion struct {
	progress     io.Writer
	acceptsWaits bool
	otherRisks   []string
	sizes        map[api.TableName]int64 // from the preview, which is more exact than the report; nil before it is shown
	tried        map[api.TableName]bool
	complete     bool
}

func encryptionConvertCommand(std stdio) *cobra.Command {
	v := conversion{progress: std.err, tried: map[api.TableName]bool{}}
	var t target
	var output format
	var dryRun bool
	cmd := &cobra.Command{
		Use:   "convert",
		Short: "Encrypt the existing tables",
		Long: `Encrypt the existing tables, one at a time. This cannot be undone, so the command first shows the
tables, the space, and what would stop working. MySQL copies each table, and blocks writes to it
meanwhile. A table is refused if a value could change, or if a member lacks the space. All members
must run with encryption.key_dir. The command is safe to interrupt and repeat. The exit code is 4
if a member still has plain tables. Afterward, 'phxsql rolling-restart' erases the old pages in
MySQL's logs.`,
		Example:  "  phxsql encryption convert --dry-run\n  phxsql encryption convert --accept blocked_writes",
		Args:     noArgs,
		PostRunE: failUnless(&v.complete),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if slices.ContainsFunc(v.otherRisks, func(name string) bool { return name != riskLostFeatures }) {
				return hint.Usage("--accept names an unknown risk", "the risks of this command are "+riskBlockedWrites+" and "+riskLostFeatures)
			}
			return t.use(func(c *api.Client) error { return v.execute(cmd.Context(), c, dryRun, output, std.out) })
		},
	}
	t.flags(cmd)
	outputFlag(cmd, &output)
	acceptFlag(cmd, &v.acceptsWaits, riskBlockedWrites, "copy tables, although writes to them must wait; "+
		riskLostFeatures+": copy them although the preview lists what would stop working").others = &v.otherRisks
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "show the tables, the space and what would stop working, without changing anything")
	return cmd
}

func (v *conversion) execute(ctx context.Context, c *api.Client, dryRun bool, output format, out io.Writer) error {
	if dryRun {
		v.complete = true
		preview, err := api.PreviewEncryption.Call(ctx, c)
		if err != nil {
			return err
		}
		return output.print(out, preview, func() { renderEncryptionPreview(out, preview) })
	}
	report, err := v.run(ctx, c)
	switch {
	case err != nil:
		return err
	case output == formatJSON:
		return printJSON(out, report)
	}
	return renderEncryption(out, report)
}

func (v *conversion) run(ctx context.Context, c *api.Client) (api.EncryptionReport, error) {
	for deadline := time.Now().Add(conversionWait); ; {
		report, err := api.GetEncryption.Call(ctx, c)
		v.complete = report.Converted()
		remaining := slices.DeleteFunc(slices.Clone(report.Tables), func(t api.PlainTable) bool { return v.tried[t.TableName] })
		lacksKeys := slices.ContainsFunc(report.Members, func(m api.MemberEncryption) bool { return m.State == api.EncryptionOff })
		switch {
		case err != nil, v.complete, lacksKeys, report.Replicating:
			return report, err
		case len(remaining) > 0:
			err = v.encrypt(ctx, c, remaining)
			deadline = time.Now().Add(conversionWait)
		case len(report.Tables) > 0, time.Now().After(deadline):
			return report, nil
		default:
			err = retry.Sleep(ctx, time.Second)
		}
		if err != nil {
			return report, err
		}
	}
}

// confirm shows the preview once, and returns an error unless the user has accepted its risks.
func (v *conversion) confirm(ctx context.Context, c *api.Client) error {
	if v.sizes != nil {
		return nil
	}
	preview, err := api.PreviewEncryption.Call(ctx, c)
	if err != nil {
		return err
	}
	v.sizes = map[api.TableName]int64{}
	for _, t := range preview.Tables {
		v.sizes[t.TableName] = t.Bytes
	}
	renderEncryptionPreview(v.progress, preview)
	fmt.Fprintln(v.progress)
	switch {
	case len(preview.Losses) > 0 && len(v.otherRisks) == 0:
		return hint.Add(errors.New("the conversion cannot be undone, and the preview lists what would stop working"),
			"change that first, or add --accept "+riskBlockedWrites+","+riskLostFeatures)
	case !v.acceptsWaits:
		return hint.Add(errors.New("writes to each table wait while it is copied"), "add --accept "+riskBlockedWrites)
	}
	return nil
}

// encrypt continues after a table that is refused.
func (v *conversion) encrypt(ctx context.Context, c *api.Client, tables []api.PlainTable) error {
	if err := v.confirm(ctx, c); err != nil {
		return err
	}
	for _, t := range tables {
		v.tried[t.TableName] = true
		fmt.Fprintf(v.progress, "%s (%s): ", qualified(t.TableName), display.Size(cmp.Or(v.sizes[t.TableName], t.Bytes)))
		res, err := api.EncryptTable.Call(ctx, c, api.EncryptRequest{TableName: t.TableName, By: c.By})
		switch {
		case err == nil:
			fmt.Fprintln(v.progress, "encrypted in", shortTime(time.Duration(res.Took)))
		case api.ToError(err).Name == problem.NotEncrypted:
			fmt.Fprintf(v.progress, "refused: %s (hint: %s)\n", singleLine(api.ToError(err).Reason), api.ToError(err).Hint)
		default:
			fmt.Fprintln(v.progress, "stopped; repeat the command to continue")
			return err
		}
	}
	return nil
}
