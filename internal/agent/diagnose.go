package agent

import (
	"context"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/insight/diagnose"
)

// diagnostics serves api.GetDiagnostics.
func (a *Agent) diagnostics(ctx context.Context, q api.DiagnosticsQuery) (api.Diagnostics, error) {
	n := diagnose.Node{Config: &a.cfg, Version: a.opt.Version}
	if s := a.loop.Last(); s != nil && s.State() != api.StateWitness && s.State() != api.StateBlank {
		n.Server = a.db.Client
	}
	return n.Report(ctx, q)
}
