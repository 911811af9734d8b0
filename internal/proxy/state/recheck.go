package state

import (
	"cmp"
	"time"

	"github.com/phxsql/phxsql/internal/proxy/statement"
)

// rechecked are the unobserved effects that keep a session's queries on the master until Recheck.
const rechecked = statement.TakesLocks | statement.CreatesTemporaryTables | statement.SetsRole | statement.SetsSystemVariables

// Recheck replaces what the proxy has assumed about a session of the splitting port with the server's report,
// so that its queries can run on followers again. It changes nothing if the session still holds a resource. The
// inventory must be newer than the session's last statement. Call it only after Offload has returned
// placement.Held or placement.UnknownState: the command then reads no value of the previous statement.
func (c *Command) Recheck(conn Conn, inventory *Inventory) error {
	s := c.session
	held := s.held
	held.inspected(inventory)
	if held.any() || s.trackers.overridden {
		return nil
	}
	in := c.Inspect(conn)
	values, err := in.Values("CURRENT_ROLE()", "@@"+trackVariables, "@@"+trackTransaction)
	if values != nil {
		err = UnlessRefused(s.readStale(in.server))
	}
	if err := cmp.Or(err, in.Restore()); err != nil || values == nil {
		return err
	}
	if values[1] != "*" || values[2] != "CHARACTERISTICS" {
		s.trackers.failure = changedTrackers
		return nil
	}
	s.role = role{argument: values[0]}
	s.held = held
	s.unknown &^= rechecked // the inspection has begun with a flush, so all variables are reported
	s.split.sinceInspection, s.split.calledNames = new(statement.NameSet), -1
	s.useSchemas()
	return nil
}

// forgetPrograms is called when the recorded state includes all that the session's stored programs have done.
func (s *Session) forgetPrograms() {
	s.used, s.failed = statement.NameSet{}, statement.NameSet{}
	s.since = time.Now()
	s.split.calledNames = -1
	if len(s.prepared.byName) > 0 {
		s.useSchemas()
	}
}

// useSchemas records the schemas in which a statement can run without naming them.
func (s *Session) useSchemas() {
	s.use(statement.NameOf(s.settings.schema))
	for _, p := range s.prepared.byName {
		if p.settings != nil {
			s.use(statement.NameOf(p.settings.schema))
		}
	}
}

func (r *resources) any() bool { return r.check() != nil }

// use records identifiers that may name stored programs or their schemas.
func (s *Session) use(names ...statement.Name) {
	s.used.Add(names...)
	if s.split.sinceInspection != nil {
		s.split.sinceInspection.Add(names...)
	}
}
