package admission

import (
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/ddl"
	"github.com/phxsql/phxsql/internal/mysql/sqltext"
	"github.com/phxsql/phxsql/internal/proxy/programs"
	"github.com/phxsql/phxsql/internal/proxy/state"
)

// MySQL evaluates the schedule of a prepared CREATE EVENT or ALTER EVENT when it prepares the
// statement. Followers evaluate it for the time and the session of the execution. The statement is
// refused at its execution, so that drivers still get error 1295 from a server that cannot prepare it.

// constantWords are the keywords and functions of a schedule that depend on nothing but their operands.
var constantWords = strings.Fields(`at every starts ends interval
	year quarter month week day hour minute second year_month day_hour day_minute day_second
	hour_minute hour_second minute_second timestamp date time datetime as div mod
	cast concat date_add date_sub adddate subdate addtime subtime timestampadd from_unixtime makedate maketime last_day`)

// scheduleOf returns the tokens after ON SCHEDULE, or nil if the statement sets no event's schedule.
func scheduleOf(t sqltext.Tokens) sqltext.Tokens {
	d := ddl.Parse(t)
	if d.Kind != ddl.Event || !t.Match(d.Next, "on", "schedule") {
		return nil
	}
	schedule := t.From(d.Next + 2)
	if end := schedule.Find(0, "on", "rename", "enable", "disable", "comment", "do"); end >= 0 {
		return schedule[:end]
	}
	return schedule
}

// checkPreparedSchedule refuses a prepared statement that gives an event a schedule which is not constant.
func checkPreparedSchedule(t sqltext.Tokens) error {
	const hint = "write the times as literals, or send the statement without preparing it"
	schedule := scheduleOf(t)
	for i, k := range schedule {
		isPrefix := schedule.At(i+1).Kind == sqltext.String && (k.Is("n") || strings.HasPrefix(k.Text, "_"))
		switch {
		case programs.IsUnknown(k.Text): // dynamic SQL inserts a value
		case k.Is("@", "@@"), k.Kind == sqltext.Quoted, k.Kind == sqltext.Word && !k.Is(constantWords...) && !isPrefix:
			return state.Unsupported("the schedule of a prepared statement cannot use "+k.Text+", because followers would evaluate it later", hint)
		}
	}
	if schedule.Is(0, "every") && schedule.Find(0, "starts") < 0 && !programs.IsUnknown(schedule[len(schedule)-1].Text) {
		return state.Unsupported("the schedule of a prepared statement needs STARTS, because followers would begin it at another time", hint)
	}
	return nil
}
