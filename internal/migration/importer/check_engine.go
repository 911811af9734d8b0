package importer

import (
	"context"
	"fmt"
	"strings"
)

// The long-term support series that a cluster can run.
const (
	compatibleSeries = "8.4"
	latestSeries     = "9.7"
)

// engine recommends the MySQL series of the cluster.
func (c *checker) engine(ctx context.Context) error {
	accounts, _, err := readAccounts(ctx, c.conn)
	if err != nil {
		return err
	}
	var reasons []string
	for _, a := range accounts {
		if a.Imports() && !a.Locked && a.Plugin == "mysql_native_password" {
			reasons = append(reasons, fmt.Sprintf("account %v: %s", a.Name, a.Plugin))
		}
	}
	for _, o := range c.objects {
		if name := calledFunction(o, "md5", "sha1", "sha"); name != "" {
			reasons = append(reasons, fmt.Sprintf("%v: %s()", o, strings.ToUpper(name)))
		}
	}
	if c.report.Series = latestSeries; len(reasons) > 0 && (c.source.Version.MariaDB || c.source.Version.Before(9, 0, 0)) {
		c.report.Series = compatibleSeries
	}
	if c.report.Series == compatibleSeries && !strings.HasPrefix(c.variables["version"], "8.") {
		c.report.addFor(reasons, Finding{
			Name: "engine_series", Severity: Warning,
			What: "MySQL " + compatibleSeries + " is recommended: " + latestSeries +
				" has no mysql_native_password, and its MD5() and SHA1() reject numbers and cannot be used in table definitions",
			Do: "create the cluster with MySQL " + compatibleSeries + " (phxsql setup --series " + compatibleSeries +
				"); it can be upgraded later, but not downgraded",
		})
	}
	return nil
}
