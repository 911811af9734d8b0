package state

import (
	"cmp"

	"github.com/phxsql/phxsql/internal/proxy/statement"
)

// rechecked are the unobserved effects that keep a session's queries on the master until Recheck.
const rechecked = statement.TakesLocks | statement.CreatesTemporaryTables | statement.SetsRole | statement.SetsSystemVariables

// Recheck replaces what the proxy has assumed about a session of the splitting port with the server's report,
// so that its queries can run on followers again. It changes nothing if the session still holds a resource. The
// inventory must be newer than the session's last statement. Call it only after Offload has returned
// placement.Held or placement.UnknownState: the command then reads no value of the previous statement.
func (c *Command) Recheck(conn Conn, inventory *Inventory, programs Programs) error {
	s := c.session
	held := s.held
	held.inspected(inventory)
	if held.any() || s.trackers.overridden || !s.Summarize(programs) {
		return nil
	}
	in := c.Inspect(conn)
	values, err := in.Values(unreportedState...)
	if values != nil {
		err = UnlessRefused(s.readStale(in.server))
	}
	if err := cmp.Or(err, in.Restore()); err != nil || values == nil {
		return err
	}
	if s.tx.active() {
		s.tx.rechecked |= s.usage.earlier.effects & rechecked
	}
	s.confirm(held, values)
	return nil
}

// unreportedState lists the expressions whose values confirm needs.
var unreportedState = []string{"CURRENT_ROLE()", "@@" + trackVariables, "@@" + trackTransaction}

// confirm replaces the assumptions about the effects in rechecked with what the server has shown. The session must have
// been summarized, and its pending reports flushed.
func (s *Session) confirm(held resources, values []string) {
	if values[1] != "*" || values[2] != "CHARACTERISTICS" {
		s.trackers.failure = changedTrackers
		return
	}
	s.role = role{argument: values[0]}
	s.held = held
	s.absorbEffects(rechecked | statement.KeepsTemporaryTables)
}

// absorbEffects is called when the recorded state includes the given effects of all statements and summarized programs.
func (s *Session) absorbEffects(effects statement.Effects) {
	u := &s.usage
	if u.earlier.effects&effects&(statement.SetsSystemVariables|statement.SetsUserVariables) != 0 {
		u.generation++
	}
	s.unknown &^= effects
	u.earlier.effects &^= effects
	u.earlier.interrupted &^= effects
	s.split.calledNames = -1
}

func (r *resources) any() bool { return r.check() != nil }
