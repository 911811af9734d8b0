package importer

import (
	"context"
	"errors"
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// A table's definition does not show the stopwords of its FULLTEXT indexes. The cluster would build
// the indexes with its own stopwords, and searches would then find other rows than on the source.

const (
	fulltextQuery = `SELECT DISTINCT table_schema, table_name FROM information_schema.statistics WHERE index_type = 'FULLTEXT'`
	// stopwordTablesQuery finds the tables that have the form of a stopword table.
	stopwordTablesQuery = `SELECT table_schema, table_name FROM information_schema.columns
		WHERE ordinal_position = 1 AND column_name = 'value' AND data_type = 'varchar'
		AND table_schema NOT IN ('information_schema', 'performance_schema', 'sys')`
)

// stopwords reports the tables whose FULLTEXT indexes would get other stopwords in the cluster.
func (c *checker) stopwords(ctx context.Context) error {
	indexed, err := c.list(ctx, fulltextQuery)
	indexed = slices.DeleteFunc(indexed, func(r []string) bool { return !c.source.selects(r[0], r[1]) })
	if err != nil || len(indexed) == 0 {
		return err
	}
	guess, err := c.guessStopwords(ctx)
	if err != nil {
		return err
	}
	cluster := table.Stopwords{Enabled: c.variables["innodb_ft_enable_stopword"] != "OFF"}
	clusterHasTable := c.variables[table.ServerStopwords]+c.variables[table.UserStopwords] != ""
	var differ []string
	for _, r := range indexed {
		name, qualifier := table.Name{Schema: r[0], Name: r[1]}, ""
		used, known, err := c.readStopwords(ctx, name)
		if err != nil {
			return err
		}
		if !known {
			used, qualifier = guess, "possibly "
		}
		if used.Enabled != cluster.Enabled || (used.Enabled && (used.Table != "" || clusterHasTable)) {
			differ = append(differ, name.String()+" ("+qualifier+describeStopwords(used)+")")
		}
	}
	slices.Sort(differ)
	c.report.addFor(differ, Finding{
		Name: "stopwords", Severity: Blocker, What: "FULLTEXT indexes that would get other stopwords in the cluster, so that searches find other rows",
		Do: "accept this, and before applications search in the cluster, rebuild each table there with its stopwords: " +
			"SET " + table.UserStopwords + " = 'DB/TABLE', or SET innodb_ft_enable_stopword = OFF; then ALTER TABLE ... FORCE",
	})
	return nil
}

// readStopwords returns the stopwords that InnoDB has recorded for a table, if the account may read them.
// That briefly sets innodb_ft_aux_table, which a source cluster would store as a setting.
func (c *checker) readStopwords(ctx context.Context, name table.Name) (used table.Stopwords, known bool, err error) {
	if c.member {
		return used, false, nil
	}
	used, err = table.ReadStopwords(ctx, c.conn, name)
	if wire.IsServerError(err) || errors.Is(err, table.ErrNoStopwords) {
		return used, false, nil
	}
	return used, err == nil, err
}

// guessStopwords returns the stopwords that a table of the source is suspected to use.
func (c *checker) guessStopwords(ctx context.Context) (table.Stopwords, error) {
	guess := table.Stopwords{Enabled: c.source.on("innodb_ft_enable_stopword")}
	for _, variable := range []string{table.UserStopwords, table.ServerStopwords} {
		if guess.Table = c.source.variables[variable]; guess.Table != "" {
			return guess, nil
		}
	}
	candidates, err := c.list(ctx, stopwordTablesQuery)
	if len(candidates) > 0 {
		guess.Table = candidates[0][0] + "/" + candidates[0][1]
	}
	return guess, err
}

func describeStopwords(s table.Stopwords) string {
	switch {
	case !s.Enabled:
		return "no stopwords"
	case s.Table == "":
		return "the default stopwords"
	}
	return "the stopwords of " + s.Table
}
