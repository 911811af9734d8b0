package state

import (
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/sqltext"
)

// savepoints tracks the savepoints that a transaction sets before it first accesses a table. The
// server's status flags reveal neither these savepoints nor an implicit commit that removes them.
type savepoints struct {
	names []string // oldest first; some may no longer exist
	// verified is set if the names field lists exactly the existing savepoints, and the transaction
	// is empty. That is known only during a migration, from savepoints.capture until
	// savepoints.restore.
	verified bool
	unknown  bool // savepoints may exist that are not in names
	called   bool // a procedure was called, and may have set a savepoint
}

// mayBeLost reports whether the session may have a savepoint that a migration would not recreate.
func (p *savepoints) mayBeLost() bool { return p.unknown || (len(p.names) > 0 && !p.verified) }

// add records a savepoint. An empty name means that the savepoint's name is unknown.
func (p *savepoints) add(name string) {
	if p.unknown = p.unknown || name == "" || len(p.names) == maxResources; !p.unknown {
		p.names = append(slices.DeleteFunc(slices.Clone(p.names), func(n string) bool { return n == name }), name)
	}
}

// capture determines which savepoints exist by trying to release each. It starts with the newest,
// because releasing a savepoint also removes all newer savepoints.
func (p *savepoints) capture(server server) error {
	var existing []string
	for _, name := range slices.Backward(p.names) {
		if err := server.exec("RELEASE SAVEPOINT " + sqltext.Name(name)); err == nil {
			existing = slices.Insert(existing, 0, name)
		} else if !refused(err) {
			return err
		}
	}
	p.names, p.verified = existing, true
	return nil
}

func (p *savepoints) restore(server server) error {
	if !p.verified {
		return nil
	}
	for _, name := range p.names {
		if err := server.exec("SAVEPOINT " + sqltext.Name(name)); err != nil {
			return err
		}
	}
	p.verified = false
	return nil
}
