package setup

import (
	"context"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/mysql/install"
)

// seedTimeout is how long a joining node waits for the members given with --seed to report the
// cluster's MySQL series.
const seedTimeout = 5 * time.Second

// clusterSeries returns the MySQL series that the members run, such as 8.4, the earliest first. The
// list is empty if the members given with --seed do not respond. An empty list is safe, because the
// leader checks the series again when it admits the node.
func (o *Join) clusterSeries(ctx context.Context, cfg *config.Config) []string {
	cred, err := cfg.CommandCredentials()
	if err != nil {
		return nil
	}
	c := api.NewClient(o.Seeds, api.ClientTLS(cred))
	defer c.Close()
	ctx, cancel := context.WithTimeout(ctx, seedTimeout)
	defer cancel()
	st, _ := c.Status(ctx)
	var list []string
	for _, m := range st.Members {
		switch series := install.Series(m.Engine.Version); {
		case series == "" || m.Role == "witness" || slices.Contains(list, series):
		case len(list) > 0 && install.NewerSeries(list[0], series):
			list = slices.Insert(list, 0, series)
		default:
			list = append(list, series)
		}
	}
	return list
}

// matchSeries makes the node use a MySQL installation of the cluster's series. It fails if the
// machine has only installations of other series.
func (o *Join) matchSeries(ctx context.Context, cfg *config.Config) error {
	if o.Role == "witness" {
		return nil
	}
	cluster := o.clusterSeries(ctx, cfg)
	if len(cluster) == 0 {
		return nil
	}
	in, err := install.FindPreferred(ctx, install.Options{Basedir: cfg.Engine.Basedir}, cluster...)
	if err != nil {
		return nil //nolint:nilerr // the node reports a missing installation when it starts
	}
	if !slices.Contains(cluster, in.Version.Series()) {
		return api.WrongSeries(in.Version.Series(), cluster[0])
	}
	return cfg.ChooseSeries(in.Version.Series())
}
