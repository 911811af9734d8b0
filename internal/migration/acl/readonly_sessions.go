package acl

import (
	"maps"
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
		name := s.writerName()
		writers = append(writers, Writer{Name: name, Text: name + " (runs " + what + " as " + account.String() + ")", Running: true})
	}
	return writers
}

func (s clientSession) writerName() string { return "session:" + s.id }

// Watch notices when an account ceases to be exempt. Its open sessions keep their global privileges after a REVOKE, so they
// can still write. The zero value is ready to use, also concurrently.
type Watch struct {
	mu       sync.Mutex
	accounts []Account       // as last observed
	suspects map[string]Name // the sessions that may have kept privileges, by ID, and the accounts that have lost them
}

// Observe must be called after each change of the accounts.
func (w *Watch) Observe(e Exemptions) {
	w.mu.Lock()
	defer w.mu.Unlock()
	earlier := e
	earlier.accounts, w.accounts = w.accounts, e.accounts
	revoked, exempt := earlier.Accounts(), e.Accounts()
	maps.DeleteFunc(revoked, func(name Name, _ string) bool {
		_, still := exempt[name]
		return still || !slices.ContainsFunc(e.accounts, func(a Account) bool { return a.Name == name })
	})
	running, suspects := e.runningPrograms(exempt), map[string]Name{}
	for _, s := range e.sessions {
		// A session inside a routine may belong to any account.
		hidden := s.command != "Connect" && slices.ContainsFunc(running, func(w Writer) bool { return w.Name == s.writerName() })
		if account, known := w.suspects[s.id]; known {
			suspects[s.id] = account
		}
		for account := range revoked {
			if hidden || slices.Contains(e.accountsOf(s), account) {
				suspects[s.id] = account
			}
		}
	}
	w.suspects = suspects
}

// Writers calls Observe, and adds the sessions that may have kept revoked privileges to Exemptions.Writers.
func (w *Watch) Writers(e Exemptions) []Writer {
	w.Observe(e)
	w.mu.Lock()
	defer w.mu.Unlock()
	writers := e.Writers()
	for _, id := range slices.Sorted(maps.Keys(w.suspects)) {
		account := w.suspects[id].String()
		writers = append(writers, Writer{Name: account, Text: account + " (session " + id + " may have kept revoked privileges)"})
	}
	return writers
}
