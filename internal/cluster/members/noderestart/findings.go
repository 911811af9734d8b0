package noderestart

import (
	"cmp"
	"context"
	"fmt"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/cluster/settings"
	"github.com/phxsql/phxsql/internal/mysql/defects"
	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/paxos"
)

// CheckEngine returns what a MySQL release would affect in the master's schema and accounts. Each
// member that could upgrade to that release's series also has it validate the member's options.
func (r *Restarter) CheckEngine(ctx context.Context, q api.EngineQuery) (api.EngineReport, error) {
	var report api.EngineReport
	if err := callFindings.AskMaster(ctx, r.o.Peers, q, &report); err != nil {
		return report, err
	}
	if !install.NewerSeries(report.Release, report.Running) {
		return report, nil
	}
	if install.NewerSeries(report.Release, install.DefaultSeries) {
		report.Findings = append(report.Findings, api.EngineFinding{
			Name: "untested_series", New: true, Summary: defects.Outdated("", report.Release), Affected: []string{"all members"},
			Remedy: "keep the current series, because the upgrade cannot be undone",
		})
	}
	options := api.EngineFinding{
		Name: "server_options", New: true, Summary: "the later series does not start with a member's options",
		Remedy: "remove the option from [engine.options] in the member's file, or with 'phxsql config unset'",
	}
	for _, reply := range callTryOptions.CallEach(ctx, r.o.Peers, peers.IDs(r.o.Group.Leader().Members.List), q) {
		if reply.Err != nil {
			return report, fmt.Errorf("check the options of member %d: %w", reply.Node, reply.Err)
		}
		if reply.Value != "" {
			options.Affected = append(options.Affected, fmt.Sprintf("member %d: %s", reply.Node, reply.Value))
		}
	}
	if len(options.Affected) > 0 {
		report.Findings = append(report.Findings, options)
	}
	return report, nil
}

func (r *Restarter) onFindings(ctx context.Context, _ paxos.NodeID, q api.EngineQuery) (api.EngineReport, error) {
	report := api.EngineReport{Running: r.o.Runs(), Release: cmp.Or(q.Release, r.o.Runs()), Findings: []api.EngineFinding{}}
	session, end, err := r.o.Server.Session(ctx)
	if err != nil {
		return report, err
	}
	defer end()
	inventory, err := defects.ReadInventory(ctx, session)
	if err != nil {
		return report, err
	}
	variables, err := table.Strings(ctx, session, "SHOW GLOBAL VARIABLES")
	if err != nil {
		return report, fmt.Errorf("read the server's variables: %w", err)
	}
	target := defects.Target{Release: report.Release, Variables: map[string]string{}}
	for _, row := range variables {
		target.Variables[row[0]] = row[1]
	}
	for _, f := range inventory.Find(target) {
		report.Findings = append(report.Findings,
			api.EngineFinding{Name: f.Name, Summary: f.Summary, Remedy: f.Remedy, New: !f.Affects(r.o.Runs()), Affected: f.Affected})
	}
	for _, f := range inventory.Notes(target) {
		report.Notes = append(report.Notes, api.EngineFinding{Name: f.Name, Summary: f.Summary, Remedy: f.Remedy, New: true, Affected: f.Affected})
	}
	return report, nil
}

// onTryOptions returns why the series of a release would not start with this member's options. It
// returns "" if the member has nothing to upgrade to that series.
func (r *Restarter) onTryOptions(ctx context.Context, _ paxos.NodeID, q api.EngineQuery) (string, error) {
	if !install.NewerSeries(q.Release, r.o.Runs()) {
		return "", nil
	}
	later, err := r.laterServer(ctx)
	if err != nil || later.Install.Version.Series() != install.Series(q.Release) {
		return "", err
	}
	if err := later.Validate(ctx); err != nil {
		return api.OneLine(err.Error()), nil //nolint:nilerr // the error is the answer
	}
	return "", nil
}

// laterServer returns the configuration that this member's server would have after an upgrade.
func (r *Restarter) laterServer(ctx context.Context) (mysqld.Config, error) {
	file, err := r.o.Config()
	if err != nil {
		return mysqld.Config{}, err
	}
	in, err := file.FindUpgrade(ctx)
	if err != nil {
		return mysqld.Config{}, err
	}
	return r.ServerWith(file, in), nil
}

// ServerWith returns the configuration that this member's server would have with a file and an installation.
func (r *Restarter) ServerWith(file config.Config, in install.Install) mysqld.Config {
	shared, _ := r.o.Settings.Settings()
	c, _ := settings.Resolve(file, shared) // a conflict with the file does not affect the server's options
	return c.Server(in)
}
