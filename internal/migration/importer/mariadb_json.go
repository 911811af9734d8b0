package importer

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/mariadb"
	"github.com/phxsql/phxsql/internal/mysql/reconnect"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

const (
	// jsonScanLimit bounds the search of one column in the pre-migration check.
	jsonScanLimit = 10 * time.Second
	// maxInvalidRows is the number of rows that are named for one column.
	maxInvalidRows = 10
	// shownCharacters is how much of a document identifies its row in a table without a primary key.
	shownCharacters = "60"

	invalidJSONHint = "correct these documents on the source server; " +
		`common causes are an unknown escape sequence such as \x, and a number such as 1. or 1e999`
)

var errEnoughRows = errors.New("enough rows are named")

// invalidDocuments names the selected rows of a MariaDB table whose JSON column MySQL would reject.
func (o *Source) invalidDocuments(ctx context.Context, d table.Definition, column string, f table.Filter) (found []string, err error) {
	conn, err := o.session(ctx)
	if err != nil {
		return nil, err
	}
	defer reconnect.Discard(conn)
	text := "CONVERT(" + sqltext.Name(column) + " USING utf8mb4)"
	var key []string
	for _, c := range d.PrimaryKey() {
		value := "CONVERT(" + sqltext.Name(c.Name) + " USING utf8mb4)"
		if strings.Contains(c.DataType, "binary") {
			value = "CONCAT('0x', HEX(" + sqltext.Name(c.Name) + "))"
		}
		key = append(key, "CONCAT("+sqltext.Text(c.Name+" = ")+", "+value+")")
	}
	if len(key) == 0 {
		key = []string{"CONCAT('the row with ', LEFT(" + text + ", " + shownCharacters + "))"}
	}
	err = table.Each(ctx, conn, d.Select(text+", CONCAT_WS(', ', "+strings.Join(key, ", ")+")", f), f.Args, func(rows *sql.Rows) error {
		var document, row sql.RawBytes
		if err := rows.Scan(&document, &row); err != nil || document == nil || mariadb.ValidInMySQL(document) {
			return err
		}
		found = append(found, fmt.Sprintf("%v.%s: %s", d.Name, column, row))
		if len(found) == maxInvalidRows {
			return errEnoughRows
		}
		return nil
	})
	if errors.Is(err, errEnoughRows) {
		err = nil
	}
	return found, err
}

// mariaDBDocuments reports the JSON documents that MariaDB has accepted, and MySQL would not.
func (c *checker) mariaDBDocuments(ctx context.Context) error {
	var invalid, unknown []string
	for _, o := range byKind(c.objects, catalog.Table) {
		for _, column := range mariadb.JSONColumns(o.Text) {
			t, err := describe(ctx, c.conn, o.Qualified())
			if err != nil {
				return err
			}
			limited, cancel := context.WithTimeout(ctx, jsonScanLimit)
			found, err := c.source.invalidDocuments(limited, t.definition.As(t.Table), column, table.Filter{})
			expired := limited.Err() != nil && ctx.Err() == nil
			cancel()
			invalid = append(invalid, found...)
			switch {
			case expired:
				unknown = append(unknown, t.String()+"."+column)
			case err != nil && !catalog.IsDropped(err):
				return err
			}
		}
	}
	c.report.addFor(invalid, Finding{Name: "invalid_json", Severity: Blocker, What: "JSON documents that MySQL rejects", Do: invalidJSONHint})
	c.report.addFor(unknown, Finding{Name: "json_unchecked", Severity: Note,
		What: "JSON columns that are too large to check; a document that MySQL rejects stops the copy", Do: "no action is needed; the copy names such rows"})
	return nil
}

// nameInvalidDocuments adds to the error of a chunk the rows whose JSON the cluster has rejected.
func (c *copier) nameInvalidDocuments(ctx context.Context, t task, failure error) error {
	if !c.source.Version.MariaDB || ctx.Err() != nil || isSnapshotLost(failure) {
		return failure
	}
	var invalid []string
	for _, column := range mariadb.JSONColumns(c.creates[t.Table]) {
		found, _ := c.source.invalidDocuments(ctx, t.definition, column, t.chunk.Filter()) // the failure is reported in any case
		invalid = append(invalid, found...)
	}
	if len(invalid) == 0 {
		return failure
	}
	return hint.Add(fmt.Errorf("%w; MySQL rejects the JSON in:\n  %s", failure, strings.Join(invalid, "\n  ")), invalidJSONHint)
}
