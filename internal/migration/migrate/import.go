// Package migrate runs the steps of a migration on behalf of the operator: the import, its cut-over
// or abort, and the failback. It is a client of the admin API, and coordinates the packages importer
// and failback. Package replicator is the part that runs on the nodes.
package migrate

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/migration/filter"
	"github.com/phxsql/phxsql/internal/migration/importer"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/problem"
)

// Options are the settings of an import. All callback fields must be set.
type Options struct {
	Source   Source
	Filter   filter.Filter
	Workers  int
	Accept   []string // names of the findings that must not stop the import
	CopyOnly bool     // do not replicate after the copy
	NoCopy   bool     // skip the copy, because the cluster was restored from backups of the source
	Verify   bool     // compare all rows after the copy
	Rate     *int64   // limit on the copy in bytes per second, or 0; nil for the default

	OnReport   func(importer.Report) error // called with the findings of the check
	OnProgress func(p importer.Progress, elapsed time.Duration)
	OnMessage  func(string)
	OnCopied   func(*Result) // called when the initial copy is complete
}

// Result is the outcome of an import.
type Result struct {
	importer.Result
	Seconds api.Seconds       `json:"seconds"`
	Follow  *api.FollowStatus `json:"follow,omitempty"` // nil if Options.CopyOnly is set
}

// BlockedError lists the names of the findings that prevent an import.
type BlockedError []string

func (e BlockedError) Error() string { return "nothing was copied: " + strings.Join(e, ", ") }

// ErrorHint returns what to do next.
func (e BlockedError) ErrorHint() string {
	if slices.Contains(e, "names_taken") || slices.Contains(e, importer.ClusterInUse) { // accepting these does not help
		return "apply the hints above"
	}
	return "apply the hints above, or continue anyway: --accept " + strings.Join(e, ",")
}

// Import is an import with an open connection to the source server.
type Import struct {
	Options
	src *importer.Source
}

// Open connects to the source server.
func Open(ctx context.Context, o Options) (*Import, error) {
	src, err := importer.OpenSource(ctx, o.Source.Config)
	if err != nil {
		return nil, err
	}
	src.Select(o.Filter)
	return &Import{o, src}, nil
}

// Close disconnects from the source server.
func (i *Import) Close() error { return i.src.Close() }

// Check looks for problems that would prevent the import, without copying rows. It examines the
// source server, and tests whether the cluster accepts the source's object definitions. The client
// c is nil if there is no cluster yet. If a finding prevents the import, the error is a
// BlockedError.
func (i *Import) Check(ctx context.Context, c *api.Client) error {
	if c == nil {
		_, err := i.check(ctx, nil, importer.Facts{CopyOnly: i.CopyOnly})
		return err
	}
	if err := refuseConcurrent(ctx, c); err != nil {
		return err
	}
	facts, err := i.facts(ctx, c)
	if err != nil {
		return err
	}
	facts.Try = true
	return withTarget(ctx, c, func(to *importer.Cluster) error {
		_, err := i.checkWith(ctx, c, to, facts)
		return err
	})
}

// Run checks the source server, copies its data and starts replication.
func (i *Import) Run(ctx context.Context, c *api.Client) (res Result, err error) {
	if err := i.src.Supports(i.CopyOnly); err != nil {
		return res, err
	}
	if err := refuseReplicating(ctx, c); err != nil {
		return res, err
	}
	if err := refuseConcurrent(ctx, c); err != nil {
		return res, err
	}
	if i.NoCopy {
		res.Position, err = i.restored(ctx, c)
	} else {
		err = i.load(ctx, c, &res)
	}
	if err != nil || i.CopyOnly {
		return res, err
	}
	var req api.FollowStart
	req.Include, req.Exclude = i.Filter.Include, i.Filter.Exclude
	st, err := i.Source.startReplication(ctx, c, res.Position, req)
	res.Follow = &st
	return res, err
}

// restored returns the position of a cluster that was restored from backups of the source. A
// cluster that has taken over from a server shares transactions with it too, but is in use.
func (i *Import) restored(ctx context.Context, c *api.Client) (at importer.Position, err error) {
	st, err := api.GetFollowStatus.Call(ctx, c)
	if err != nil {
		return at, err
	}
	if st.Ended != nil {
		return at, hint.Add(errors.New("the cluster has taken over from "+st.Ended.Source+", and would send its clients to the source server"),
			"restore a new cluster from the backups; or, if the other cluster has taken over from this one, run 'phxsql standby rejoin'")
	}
	err = withTarget(ctx, c, func(to *importer.Cluster) (err error) {
		var own *gtid.Set
		at, own, err = importer.Restored(ctx, i.src, to)
		if err == nil && !own.Empty() {
			err = refuseOwnWrites(ctx, c, own)
		}
		if err != nil {
			return err
		}
		return importer.Reopen(ctx, to)
	})
	return at, err
}

// refuseOwnWrites fails if one of the given transactions has changed rows of an application.
func refuseOwnWrites(ctx context.Context, c *api.Client, own *gtid.Set) error {
	err := api.FindChanges.Call(ctx, c, api.LogQuery{GTIDs: own.String(), Summary: true}, func(change api.LogChange) error {
		schema, _, _ := strings.Cut(change.Table, ".")
		if change.Table == "" || importer.IsSystemSchema(schema) {
			return nil
		}
		return hint.Add(fmt.Errorf("%s: clients have changed %s since the restore, and the cluster would send them to the source server",
			importer.ClusterInUse, change.Table),
			"restore a new cluster from the backups; 'phxsql log find --gtid "+change.GTID+"' shows the first change")
	})
	if refused, ok := errors.AsType[*api.Error](err); ok && refused.Name == "no_such_transaction" {
		return nil // the restore's own transactions precede the searchable log
	}
	return err
}

// load checks the source server and copies its data to all members of the cluster.
func (i *Import) load(ctx context.Context, c *api.Client, res *Result) error {
	facts, err := i.facts(ctx, c)
	if err != nil {
		return err
	}
	copied := false
	err = withTarget(ctx, c, func(to *importer.Cluster) error {
		report, err := i.checkWith(ctx, c, to, facts)
		if err != nil {
			return err
		}
		if err := i.adoptOptions(ctx, c, report.Adopted); err != nil {
			return err
		}
		err = i.copy(ctx, c, to, res)
		copied = err == nil
		return err
	})
	if err != nil && copied && i.CopyOnly { // the copy is complete, and cannot be repeated
		i.OnMessage("warning: " + err.Error())
		return nil
	}
	return err
}

// facts reads the members' status, and returns the information about the cluster that
// importer.Check needs.
func (i *Import) facts(ctx context.Context, c *api.Client) (importer.Facts, error) {
	f := importer.Facts{CopyOnly: i.CopyOnly, PortRequiresTLS: i.Source.endpoint.PortRequiresTLS}
	st, err := c.Status(ctx)
	for _, m := range st.Members {
		if m.DiskFree > 0 && m.State != api.StateWitness && (f.Free == 0 || m.DiskFree < f.Free) {
			f.Free = m.DiskFree
		}
		if host, _, err := net.SplitHostPort(m.RWAddr); err == nil && m.State != api.StateWitness {
			f.Members = append(f.Members, host)
		}
	}
	if err == nil {
		err = readOptions(ctx, c, &f)
	}
	if err == nil && !i.CopyOnly {
		f.Findings = i.Source.checkFromLeader(ctx, c)
	}
	return f, err
}

// checkWith finds out what already lives in the cluster, and then calls check.
func (i *Import) checkWith(ctx context.Context, c *api.Client, to *importer.Cluster, facts importer.Facts) (r importer.Report, err error) {
	if err := forgetCompleted(ctx, c, to); err != nil {
		return r, err
	}
	if i.src.Beside, err = importer.ReadResidents(ctx, i.src, to); err != nil {
		return r, err
	}
	return i.check(ctx, to, facts)
}

// check examines the source server, and passes the findings to Options.OnReport. It returns a
// BlockedError if a finding prevents the import.
func (i *Import) check(ctx context.Context, to *importer.Cluster, facts importer.Facts) (importer.Report, error) {
	r, err := importer.Check(ctx, i.src, to, facts)
	if err != nil {
		return r, err
	}
	if err := i.OnReport(r); err != nil {
		return r, err
	}
	if blockers := r.Blockers(i.Accept); len(blockers) > 0 {
		return r, BlockedError(blockers)
	}
	return r, nil
}

// copy makes the initial copy.
func (i *Import) copy(ctx context.Context, c *api.Client, to *importer.Cluster, res *Result) error {
	st, err := api.GetFollowStatus.Call(ctx, c)
	if err != nil {
		return err
	}
	var prior time.Time
	if st.Ended != nil {
		prior = st.Ended.At
	}
	began := time.Now()
	accepts := func(name string) bool { return slices.Contains(i.Accept, name) }
	res.Result, err = importer.Copy(ctx, i.src, to, importer.Options{
		Workers: i.Workers, Verify: i.Verify, CopyOnly: i.CopyOnly, Rate: i.rate(), PriorCutover: prior,
		LeaveOut: accepts(importer.AcceptLeftOut), RunEvents: accepts(importer.AcceptEvents),
		Trial: accepts(problem.SourceWritable), SkipVirtual: accepts(importer.AcceptGenerated),
		CheckMembers: func(ctx context.Context, tables []string) error { return i.checkMembers(ctx, c, tables) },
		OnProgress:   func(p importer.Progress) { i.OnProgress(p, time.Since(began)) }, OnMessage: i.OnMessage,
	})
	if err != nil {
		return err
	}
	res.Seconds = api.Seconds(time.Since(began))
	i.OnCopied(res)
	return nil
}

// rate returns the limit on the copy in bytes per second, or 0.
func (i *Import) rate() int64 {
	switch {
	case i.Rate != nil:
		return *i.Rate
	case i.src.Beside != nil:
		return importer.LiveRate
	}
	return 0
}

// checkMembers runs a consistency check after a copy, in order to repair followers whose rows
// differ from the master's. Stored generated columns can cause such differences, because each
// server computes them itself. On the master, the import sets session variables so that the
// source's values are reproduced. The followers apply the rows without these settings.
func (i *Import) checkMembers(ctx context.Context, c *api.Client, tables []string) error {
	st, err := c.Status(ctx)
	if err != nil || len(st.Members) < 2 {
		return err
	}
	i.OnMessage("checking the stored generated columns on all members")
	// Let the consistency check treat the master's rows in these tables as correct, because they
	// were copied directly from the source.
	res, err := api.RunAudit.Call(ctx, c, api.AuditRequest{AcceptMaster: tables})
	for _, d := range res.Diverged {
		copied := len(d.Tables) == 0 || slices.ContainsFunc(d.Tables, func(name string) bool { return slices.Contains(tables, name) })
		if d.Failed != "" || (d.Undecided && copied) {
			err = errors.Join(err, fmt.Errorf("node %d differs from the master in %s; %s", d.Node, strings.Join(d.Tables, ", "), d.Outcome()))
		}
	}
	if err != nil {
		return hint.Add(fmt.Errorf("check the members: %w", err), "run the same command again when 'phxsql status' shows no problem")
	}
	if res.Incomplete {
		i.OnMessage("not everything was compared on all members; run 'phxsql check-consistency --trust-master " + strings.Join(tables, " --trust-master ") +
			"' when they are up: " + strings.Join(res.Skipped, "; "))
	}
	return nil
}
