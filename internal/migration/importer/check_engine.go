package importer

import (
	"context"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/defects"
)

// The long-term support series that a cluster can run.
const (
	compatibleSeries = "8.4"
	latestSeries     = "9.7"
	latestRelease    = latestSeries + ".0"
)

// engine recommends the MySQL series of the cluster.
func (c *checker) engine(ctx context.Context) error {
	accounts, _, err := readAccounts(ctx, c.conn)
	if err != nil {
		return err
	}
	// The import quotes reserved words, so the objects count as written for the latest series.
	inventory := defects.Inventory{Release: latestRelease, Objects: c.objects}
	for _, a := range accounts {
		if a.Imports() && !a.Locked {
			inventory.Accounts = append(inventory.Accounts, defects.Account{User: a.User, Host: a.Host, Plugin: a.Plugin})
		}
	}
	var reasons, summaries []string
	for _, f := range inventory.Find(defects.Target{Release: latestRelease}) {
		reasons = append(reasons, f.Affected...)
		summaries = append(summaries, f.Summary)
	}
	c.report.Series = latestSeries
	if len(reasons) > 0 && (c.source.Version.MariaDB || c.source.Version.Before(9, 0, 0)) {
		c.report.Series = compatibleSeries
	}
	if c.report.Series == compatibleSeries && !strings.HasPrefix(c.variables["version"], "8.") {
		c.report.addFor(reasons, Finding{
			Name: "engine_series", Severity: Warning,
			What: "MySQL " + compatibleSeries + " is recommended, because in " + latestSeries + ", " + strings.Join(summaries, "; "),
			Do: "create the cluster with MySQL " + compatibleSeries + " (phxsql setup --series " + compatibleSeries +
				"); it can be upgraded later, but not downgraded",
		})
	}
	if c.source.Beside != nil { // a cluster that is in use has its series
		c.report.Series = ""
	}
	return nil
}
