package table

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"regexp"
	"sync"
)

// ErrNoStopwords means that InnoDB does not report a table's stopword configuration.
var ErrNoStopwords = errors.New("the stopword configuration of its FULLTEXT indexes cannot be read")

// ErrDefaultStopwords means that a table's indexes use the default stopword list, while the server has a stopword table. A
// session cannot override that table with the default list.
var ErrDefaultStopwords = errors.New("its indexes were built before " + ServerStopwords + " was set")

// These variables name the stopword table of a new FULLTEXT index. The session's table takes precedence.
const (
	ServerStopwords = "innodb_ft_server_stopword_table"
	UserStopwords   = "innodb_ft_user_stopword_table"
)

// auxTable serializes the use of innodb_ft_aux_table, which is a global-only variable.
var auxTable sync.Mutex

var plainName = regexp.MustCompile(`^\w+/\w+$`)

// Stopwords is the configuration that InnoDB has stored for the FULLTEXT indexes of a table.
type Stopwords struct {
	Enabled bool
	Table   string // the stopword table as "schema/table"; empty for the default stopword list
}

func (s Stopwords) String() string {
	if !s.Enabled {
		return "none"
	}
	return fmt.Sprintf("table %q", s.Table)
}

// Use makes a session build FULLTEXT indexes with this configuration, or returns ErrDefaultStopwords.
func (s Stopwords) Use(ctx context.Context, session Session) error {
	list := sql.NullString{String: s.Table, Valid: s.Enabled && s.Table != ""}
	if _, err := session.ExecContext(ctx, "SET SESSION innodb_ft_enable_stopword = ?, "+UserStopwords+" = ?", s.Enabled, list); err != nil {
		return err
	}
	if !s.Enabled || list.Valid {
		return nil
	}
	server, err := Values[string](ctx, session, "SELECT COALESCE(@@GLOBAL."+ServerStopwords+", '')")
	if err == nil && server[0] != "" {
		return ErrDefaultStopwords
	}
	return err
}

// Tablespace returns the ID and the file path of a table's file-per-table tablespace. It returns
// empty strings if the table has no tablespace of its own.
func Tablespace(ctx context.Context, s Session, t Name) (id, path string, err error) {
	err = Each(ctx, s, "SELECT space, path FROM information_schema.innodb_tablespaces_brief WHERE name = ? AND CAST(name AS BINARY) = CAST(? AS BINARY)",
		[]any{t.Schema + "/" + t.Name, t.Schema + "/" + t.Name}, func(rows *sql.Rows) error { return rows.Scan(&id, &path) })
	return id, path, err
}

// ReadStopwords returns the stopword configuration of a table, which must have a FULLTEXT index. It
// needs the privilege to set global variables.
func ReadStopwords(ctx context.Context, s Session, t Name) (config Stopwords, err error) {
	name := t.Schema + "/" + t.Name
	if !plainName.MatchString(name) {
		stored, err := FindInnoDBTable(ctx, s, t)
		if err != nil {
			return config, err
		}
		if name = stored.Encoded; name == "" {
			return config, ErrNoStopwords
		}
	}
	auxTable.Lock()
	defer auxTable.Unlock()
	var previous, current, enabled, list sql.NullString
	if err := Each(ctx, s, "SELECT @@GLOBAL.innodb_ft_aux_table", nil, func(rows *sql.Rows) error { return rows.Scan(&previous) }); err != nil {
		return config, err
	}
	if _, err := s.ExecContext(ctx, "SET GLOBAL innodb_ft_aux_table = ?", name); err != nil {
		return config, err
	}
	err = Each(ctx, s, "SELECT MAX(IF(`key` = 'use_stopword', value, NULL)), MAX(IF(`key` = 'stopword_table_name', value, NULL)), "+
		"@@GLOBAL.innodb_ft_aux_table FROM information_schema.innodb_ft_config", nil,
		func(rows *sql.Rows) error { return rows.Scan(&enabled, &list, &current) })
	// Restore innodb_ft_aux_table. That fails if the previous value names a table that has been
	// dropped, so fall back to the default.
	if _, failed := s.ExecContext(ctx, "SET GLOBAL innodb_ft_aux_table = ?", previous); failed != nil {
		err = errors.Join(err, Exec(ctx, s, "SET GLOBAL innodb_ft_aux_table = DEFAULT"))
	}
	switch {
	case err != nil:
		return config, err
	case current.String != name || !enabled.Valid:
		return config, ErrNoStopwords
	}
	return Stopwords{Enabled: enabled.String != "0", Table: list.String}, nil
}
