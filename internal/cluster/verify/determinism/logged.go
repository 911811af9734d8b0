package determinism

import (
	"errors"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/mysql/rowevent"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/admission"
)

// refuseLogged refuses the transaction of an event, given the result of one of the proxy's rules
// for its logged text. The server's restart rolls the transaction back. An import's statements have
// already committed elsewhere.
func (a *Amender) refuseLogged(event []byte, result error) error {
	e, refused := errors.AsType[*wire.Error](result)
	if !refused || !a.isOwn(event) {
		return nil
	}
	check := systemCheck{m: a.m, connection: queryevent.Connection(event)}
	return check.refuse(refusal("the statement is rolled back: " + strings.TrimPrefix(e.Message, "phxsql: ")))
}

// checkMembers examines the events of a CREATE TABLE ... SELECT. Only the table map has the real
// members of the new table's ENUM and SET columns.
func checkMembers(created table.Name, events []byte) error {
	for event := range binlog.LeadingEvents(events) {
		if m, ok := rowevent.ReadMapHead(event); ok && strings.EqualFold(string(m.Name), created.Name) {
			return admission.CheckLoggedMembers(rowevent.Members(event))
		}
	}
	return nil
}
