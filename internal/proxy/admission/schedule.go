package admission

import (
	"github.com/phxsql/phxsql/internal/proxy/state"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// checkPreparedSchedule refuses a prepared CREATE EVENT or ALTER EVENT that sets a schedule. MySQL
// evaluates the schedule when it prepares the statement, and logs neither that time nor the time
// zone. Even with literal times, followers would therefore store another schedule, or no event.
//
// The statement is refused at its execution, so that drivers still get error 1295 from a server
// that cannot prepare it.
func checkPreparedSchedule(t sqltext.Tokens) error {
	if d := ddl.Parse(t); d.Kind != ddl.Event || !t.Match(d.Next, "on", "schedule") {
		return nil
	}
	return state.Unsupported("followers would evaluate the schedule of a prepared statement differently", "send the statement without preparing it")
}
