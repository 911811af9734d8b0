package importer

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

func (c *checker) preparedTransactions(ctx context.Context) error {
	n, err := preparedXA(ctx, c.conn)
	if n > 0 {
		c.report.add(Finding{Name: "xa_prepared", Severity: Blocker,
			What: fmt.Sprintf("%d XA transactions are prepared: the copy cannot start before they end", n),
			Do:   "XA COMMIT or XA ROLLBACK them; XA RECOVER lists them"})
	}
	return err
}

// longTransactions reports transactions that can delay the copy or the cut-over.
func (c *checker) longTransactions(ctx context.Context) error {
	long, err := c.list(ctx,
		`SELECT trx_mysql_thread_id, TIMESTAMPDIFF(SECOND, trx_started, NOW()) FROM information_schema.innodb_trx `+
			`WHERE trx_started < NOW() - INTERVAL 1 MINUTE`)
	if wire.HasCode(err, wire.CodeCannotConvert) { // a running statement contains a 4-byte character; see table.Inspect
		c.report.addFor([]string{"information_schema.innodb_trx"}, Finding{Name: "transactions_unchecked", Severity: Note,
			What: "the list of transactions is unreadable while a statement with a 4-byte character runs, so long-running transactions were not checked",
			Do:   "repeat the check"})
		return nil
	}
	var names []string
	for _, r := range long {
		names = append(names, fmt.Sprintf("session %s, for %s s", r[0], r[1]))
	}
	c.report.addFor(names, Finding{Name: "long_transactions", Severity: Note,
		What: c.worded("long-running transactions, which can delay the cut-over"),
		Do:   "wait until they end, or KILL their sessions"})
	return err
}

// cluster reports the objects that already exist in the target cluster.
func (c *checker) cluster(ctx context.Context) error {
	if c.target == nil {
		c.report.add(Finding{Name: "no_cluster", Severity: Note,
			What: "without a cluster, the definitions were not tried, and options, free space and names were not compared",
			Do:   "check again with a node's configuration: --config"})
		return nil
	}
	record, err := c.target.ReadRecord(ctx)
	if err != nil {
		return err
	}
	taken, others, err := cmp.Or(record, &Record{}).foreign(ctx, c.target.db, c.objects)
	c.report.addFor(taken, Finding{Name: "names_taken", Severity: Blocker,
		What: "the cluster has objects with the same names; an import never replaces them",
		Do:   "if an earlier import has copied them, nothing is left to do; otherwise drop or rename them in the cluster"})
	if err == nil {
		err = c.schemaDefaults(ctx, record)
	}
	c.otherObjects(others)
	if record != nil {
		c.earlierCopy(record)
	}
	return err
}

// schemaDefaults finds databases that exist both on the source server and in the cluster, but with
// different default collations. A replicated CREATE TABLE in one of these databases would inherit
// the cluster's collation instead of the source's collation.
func (c *checker) schemaDefaults(ctx context.Context, record *Record) error {
	existing, err := catalog.Schemas(ctx, c.target.db, catalog.Scope{})
	var differ []string
	for _, o := range byKind(c.objects, catalog.Schema) {
		if _, imported := cmp.Or(record, &Record{}).created[o.ID]; imported {
			continue
		}
		_, want, _ := strings.Cut(o.Text[strings.LastIndexByte(o.Text, '`'):], " COLLATE ")
		if slices.ContainsFunc(existing, func(s catalog.SchemaDefaults) bool {
			return s.Name == o.Name && s.Collation != strings.Replace(want, "utf8_", "utf8mb3_", 1)
		}) {
			differ = append(differ, "ALTER DATABASE "+sqltext.Name(o.Name)+" COLLATE "+want)
		}
	}
	c.report.addFor(differ, Finding{
		Name: "database_collation", Severity: Blocker,
		What: "the cluster has databases of the same names with another default collation, which new tables would inherit",
		Do:   "run these statements in the cluster, or drop the databases there",
	})
	return err
}
