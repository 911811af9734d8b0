package applier

import (
	"context"
	"fmt"

	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// These variables name the stopword table of a new FULLTEXT index. The session's table takes precedence. A
// variable keeps its value if the table is dropped. InnoDB then uses its default list, but SET refuses that value.
const (
	// ServerStopwords has only a global value.
	ServerStopwords = table.ServerStopwords
	userStopwords   = table.UserStopwords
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
