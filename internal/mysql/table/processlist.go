package table

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// ShownBytes is the length to which SHOW PROCESSLIST truncates a statement.
const ShownBytes = 100

const processlist = "information_schema.processlist"

// processlistColumns declares the columns of SHOW PROCESSLIST for JSON_TABLE.
const processlistColumns = `id BIGINT UNSIGNED PATH '$[0]', user TEXT CHARSET utf8mb4 PATH '$[1]', host TEXT CHARSET utf8mb4 PATH '$[2]',
	db TEXT CHARSET utf8mb4 PATH '$[3]', command TEXT CHARSET utf8mb4 PATH '$[4]', time BIGINT PATH '$[5]',
	state TEXT CHARSET utf8mb4 PATH '$[6]', info TEXT CHARSET utf8mb4 PATH '$[7]'`

// Inspect calls f for each row of a query that may read information_schema.processlist. The query
// must not give that table an alias.
//
// While any session runs a statement with a character outside utf8mb3, such as an emoji, the server
// fails every query of that table, whichever columns it selects. Inspect then runs the query on the
// result of SHOW PROCESSLIST, which has only the first ShownBytes of each statement.
func Inspect(ctx context.Context, s Queryer, query string, args []any, f func(*sql.Rows) error) error {
	err := Each(ctx, s, query, args, f)
	if !wire.HasCode(err, wire.CodeCannotConvert) || !strings.Contains(query, processlist) {
		return err
	}
	list, err := showProcesslist(ctx, s)
	if err != nil {
		return fmt.Errorf("show the process list: %w", err)
	}
	shown := fmt.Sprintf("JSON_TABLE(CONVERT(X'%x' USING utf8mb4), '$[*]' COLUMNS (%s)) processlist", list, processlistColumns)
	return Each(ctx, s, strings.ReplaceAll(query, processlist, shown), args, f)
}

// showProcesslist returns the result of SHOW PROCESSLIST as a JSON array with one array per row.
func showProcesslist(ctx context.Context, s Queryer) ([]byte, error) {
	var list [][]any
	err := Each(ctx, s, "SHOW PROCESSLIST", nil, func(rows *sql.Rows) error {
		columns, err := rows.Columns() // Percona Server returns more columns than MySQL
		if err != nil {
			return err
		}
		row := make([]any, len(columns))
		for i := range row {
			row[i] = new(*string)
		}
		list = append(list, row)
		return rows.Scan(row...)
	})
	if err != nil {
		return nil, err
	}
	return json.Marshal(list)
}
