package importer

import "github.com/phxsql/phxsql/internal/mysql/sqltext"

// eventStatus returns the clause ENABLE or DISABLE [ON REPLICA] of an event, as the server shows it.
func (o Object) eventStatus() sqltext.Tokens {
	s := o.tokens()
	i := s.Find(0, "enable", "disable")
	if i < 0 {
		return nil
	}
	return s[i:max(s.Skip(i+1, "on", "slave"), s.Skip(i+1, "on", "replica"))]
}

// disabled returns an event's definition with the status DISABLE: until the cutover, the source
// server runs it.
func (o Object) disabled() string {
	e := sqltext.Editor{Text: o.Text}
	if status := o.eventStatus(); status != nil {
		e.Replace(status, "DISABLE")
	}
	return e.String()
}

// isEnabled reports whether an event is enabled on the source server.
func isEnabled(o Object) bool { return o.eventStatus().Is(0, "enable") }
