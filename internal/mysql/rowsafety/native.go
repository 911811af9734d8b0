package rowsafety

import "slices"

// NeedLoggedCascades describes each existing trigger that followers can replicate only if the server
// logs the rows that foreign key actions change. With native foreign keys, such a trigger would stop
// the followers. The result does not depend on the server's current setting. Only the triggers that the
// given function selects are described.
func (s Session) NeedLoggedCascades(selected func(schema, trigger string) bool) (reasons []string, err error) {
	c := &catalog{session: s}
	c.loadTriggers()
	if !slices.ContainsFunc(c.triggers, trigger.runsEarly) {
		return nil, c.err
	}
	c.load()
	c.logsCascades = true
	logged := c.cycles()
	c.logsCascades = false
	for _, native := range c.cycles() {
		if t := native.trigger.name; selected(t.Schema, t.Name) && !slices.ContainsFunc(logged, native.within) {
			reasons = append(reasons, native.String())
		}
	}
	return reasons, c.err
}
