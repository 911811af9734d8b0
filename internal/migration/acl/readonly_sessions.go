package acl

import (
	"slices"
	"strings"
	"sync"
)

// This file finds the sessions that can write in spite of read_only, although the process list does not show them as sessions
// of an exempt account.

// runningPrograms lists the sessions that may be executing an exempt program. Accepting the definer's account must not
// cover them: the caller of a routine is unknown, and an event continues when the scheduler is turned off.
func (e Exemptions) runningPrograms(exempt map[Name]string) (writers []Writer) {
	routines := e.exemptPrograms(e.holders(bypassesReadOnly), e.routines)
	for _, s := range e.sessions {
		account := Name{s.User, strings.ToLower(s.Host)}
		_, writes := exempt[account]
		defines := slices.ContainsFunc(routines, func(p storedProgram) bool { return p.definedBy(map[Name]bool{account: true}) })
		what := "a routine"
		switch {
		case s.command == "Sleep", s.reserved():
			continue
		case s.command == "Connect" && (writes || defines): // the thread of an event
			what = "an event"
		case !defines:
			continue
		}
		name := "session:" + s.id
		writers = append(writers, Writer{Name: name, Text: name + " (runs " + what + " as " + account.String() + ")", Running: true})
	}
	return writers
}

// Watch remembers the sessions of exempt accounts. A session keeps its global privileges after a REVOKE, so it can still
// write when its account is no longer exempt. The zero value is ready to use, also concurrently.
type Watch struct {
	mu       sync.Mutex
	sessions map[string]Name // the account of each session, by its ID
}

// Writers is like Exemptions.Writers, and adds the sessions whose accounts were exempt at an earlier call.
func (w *Watch) Writers(e Exemptions) []Writer {
	w.mu.Lock()
	defer w.mu.Unlock()
	writers, exempt, open := e.Writers(), e.Accounts(), map[string]Name{}
	isExempt := func(name Name) bool {
		_, found := exempt[name]
		return found
	}
	for _, s := range e.sessions {
		candidates := e.accountsOf(s)
		earlier, known := w.sessions[s.id]
		switch at := slices.IndexFunc(candidates, isExempt); {
		case known && !isExempt(earlier) && slices.Contains(candidates, earlier):
			writers = append(writers, Writer{Name: earlier.String(), Text: earlier.String() + " (session " + s.id + " may have kept revoked privileges)"})
			open[s.id] = earlier
		case known: // also while the process list shows a definer
			open[s.id] = earlier
		case at >= 0:
			open[s.id] = candidates[at]
		}
	}
	w.sessions = open
	return writers
}
