package applier

import (
	"context"
	"database/sql"
	"fmt"

	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// These variables name the stopword table of a new FULLTEXT index. The session's table takes precedence. A
// variable keeps its value if the table is dropped. InnoDB then uses its default list, but SET refuses that value.
const (
	// ServerStopwords has only a global value.
	ServerStopwords = "innodb_ft_server_stopword_table"
	userStopwords   = "innodb_ft_user_stopword_table"
)

// namesMissingStopwords reports whether err is the refusal to set a variable to a stopword table that does not exist.
func namesMissingStopwords(name string, err error) bool {
	return (name == ServerStopwords || name == userStopwords) && wire.HasCode(err, wire.CodeWrongValue)
}

// replaceMissingStopwords changes wanted to select the default list if it names a missing stopword table.
func (v *Variables) replaceMissingStopwords(ctx context.Context, global, wanted map[string]string) error {
	for _, name := range []string{userStopwords, ServerStopwords} {
		if wanted[name] == "" || wanted[name] == global[name] {
			continue
		}
		if err := v.tryStopwords(ctx, wanted[name]); namesMissingStopwords(name, err) {
			wanted[name] = ""
			wanted[ServerStopwords] = ""
		} else if err != nil {
			return fmt.Errorf("check the stopword table: %w", err)
		}
	}
	return nil
}

func (v *Variables) tryStopwords(ctx context.Context, list string) error {
	conn, end, err := v.replica.Session(ctx)
	if err != nil {
		return err
	}
	defer end()
	_, err = conn.ExecContext(ctx, "SET SESSION "+userStopwords+" = ?", list)
	return err
}

// useStopwords makes a session build FULLTEXT indexes with the given configuration. It returns errRebuildUnsafe
// if the default list is needed while the server has a stopword table, which a session cannot override.
func useStopwords(ctx context.Context, conn *sql.Conn, stopwords table.Stopwords) error {
	list := sql.NullString{String: stopwords.Table, Valid: stopwords.Enabled && stopwords.Table != ""}
	if _, err := conn.ExecContext(ctx, "SET SESSION innodb_ft_enable_stopword = ?, "+userStopwords+" = ?", stopwords.Enabled, list); err != nil {
		return err
	}
	if !stopwords.Enabled || list.Valid {
		return nil
	}
	var server sql.NullString
	if err := conn.QueryRowContext(ctx, "SELECT @@GLOBAL."+ServerStopwords).Scan(&server); err != nil {
		return err
	}
	if server.String != "" {
		return fmt.Errorf("%w: its indexes were built before %s was set", errRebuildUnsafe, ServerStopwords)
	}
	return nil
}
