package statement

import "slices"

// A trigger is recorded under a pseudo-name that combines its table with its event. A text that may cause an event
// has that pseudo-name for each of its identifiers, so a query does not count as running a table's triggers.

type triggerEvent struct {
	keyword string
	mask    Name
	causes  []Name // LOCK TABLES ... WRITE counts, because it loads the triggers
}

var triggerEvents = [...]triggerEvent{
	{"insert", 0x17171700, []Name{NameOf("insert"), NameOf("replace"), NameOf("load"), NameOf("write")}},
	{"update", 0x29292900, []Name{NameOf("update"), NameOf("write")}},
	{"delete", 0x4d4d4d00, []Name{NameOf("delete"), NameOf("replace"), NameOf("write")}},
}

func (e *triggerEvent) appendNames(names, tables []Name) []Name {
	for _, table := range tables {
		names = append(names, table^e.mask)
	}
	return names
}

// withTriggers appends the pseudo-names of the triggers that a text with the given words may fire.
func withTriggers(words []Name) []Name {
	names := words
	for i := range triggerEvents {
		e := &triggerEvents[i]
		if slices.ContainsFunc(e.causes, func(cause Name) bool { return slices.Contains(words, cause) }) {
			names = e.appendNames(names, words)
		}
	}
	return names
}

// passTriggers returns the programs through which a write to a view or a renamed table fires the triggers of the
// tables that it uses. With anyEvent, each kind of write can fire the triggers of all events.
func passTriggers(p Program, anyEvent bool) (passing []Program) {
	for _, write := range triggerEvents {
		uses := slices.Clone(p.Uses)
		for _, e := range triggerEvents {
			if anyEvent || e.mask == write.mask {
				uses = e.appendNames(uses, p.Uses)
			}
		}
		passing = append(passing, Program{Name: p.Name ^ write.mask, Uses: sortedNames(uses)})
	}
	return passing
}

// asTrigger records a program under its event. The server parses all triggers of a table that it opens.
func asTrigger(p Program, hasEvent func(keyword string) bool) []Program {
	defined := []Program{{Name: p.Name, Effects: SelectsSchema}}
	for _, e := range triggerEvents {
		if hasEvent(e.keyword) {
			defined = append(defined, p.named(p.Name^e.mask))
		}
	}
	return defined
}

func sortedNames(names []Name) []Name {
	slices.Sort(names)
	return slices.Clip(slices.Compact(names))
}
