package importer

import (
	"context"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/mysqld"
)

// An option whose value differs between the source and the cluster can change results, or expose
// data, without any error. The import therefore gives the cluster the source's value of each of the
// adoptedOptions. Any other difference in a decisive option must be removed or accepted before
// applications use the cluster: at the cut-over, or before the copy if no cut-over follows.

// AcceptOptions is the name of the finding about options. If it is accepted, no option is adopted.
const AcceptOptions = "options"

// SecureTransport is the name of the option with which a server refuses clients without TLS.
const SecureTransport = "require_secure_transport"

// adoptedOptions are the decisive options that often differ, and that affect neither the copy nor
// replication. The options of one group are valid only together.
var adoptedOptions = [][]string{
	{"character_set_server", "collation_server"}, {"explicit_defaults_for_timestamp"}, {"group_concat_max_len"}, {"sql_mode"}, {SecureTransport},
}

// definitionDefaults are the adoptedOptions whose defaults differ between releases and builds of
// MySQL. The copied definitions do not depend on them, so they do not stop a copy into a cluster in
// use.
var definitionDefaults = []string{"character_set_server", "collation_server", "explicit_defaults_for_timestamp"}

// IsDecisive reports whether applications can get other results, without an error, if the cluster
// does not have the source's value of a setting. The setting's name is a key of the result of
// Settings.
func IsDecisive(name, sourceValue string) bool {
	if name == "init_connect" { // the cluster's can be the remedy for another finding
		return sourceValue != ""
	}
	_, common := mysqld.CommonOption(name)
	return common || name == SecureTransport || slices.Contains(sessionDefaults, name)
}

// adopt records in the report which of the differing options the import sets, and returns the
// others. It overrides no value that an operator has set, and changes no cluster that is in use.
func (a *assessment) adopt(differing map[string]string) (others []string) {
	for name, value := range differing {
		i := slices.IndexFunc(adoptedOptions, func(group []string) bool { return slices.Contains(group, name) })
		if i < 0 || a.source.Beside != nil || slices.ContainsFunc(adoptedOptions[i], func(n string) bool { return a.facts.Configured[n] }) {
			others = append(others, name)
			continue
		}
		if a.report.Adopted == nil {
			a.report.Adopted = map[string]string{}
		}
		a.report.Adopted[name] = value
	}
	return others
}

// severityOfDifference returns the severity of a difference in a decisive setting. If replication
// follows the copy, the cut-over refuses instead.
func (a *assessment) severityOfDifference() Severity { return stopsUnless(!a.facts.CopyOnly) }

// requiredTLS finds out whether the source refuses clients without TLS. In a cluster, the nodes do
// that instead of mysqld.
func (c *checker) requiredTLS(ctx context.Context) (err error) {
	c.requiresTLS = strings.EqualFold(c.source.variables[SecureTransport], "ON")
	if c.member && c.facts.PortRequiresTLS != nil {
		c.requiresTLS, err = c.facts.PortRequiresTLS(ctx)
	}
	return err
}
