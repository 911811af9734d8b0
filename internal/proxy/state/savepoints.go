package state

import (
	"slices"

	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// savepoints tracks the savepoints of a transaction, so that a migration can set them again.
//
// Until the transaction first accesses a table, the server's status flags reveal neither its savepoints nor an
// implicit commit that removes them, and the transaction can migrate if they are all known. From then on, the names
// only serve the placeholder of a lost transaction, and may be incomplete.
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

// follow records the effect of a successful statement in a transaction that the status flags show. At the limit,
// the oldest savepoint is forgotten.
func (p *savepoints) follow(s *statement.Statement) {
	if s.Kind != statement.Show || s.Name == "" {
		return
	}
	switch i := slices.Index(p.names, s.Name); {
	case s.Effects&statement.SetsSavepoint != 0:
		p.names = p.names[max(0, len(p.names)-maxResources+1):]
		p.add(s.Name)
	case i < 0:
	case s.Releases:
		p.names = p.names[:i]
	default:
		p.names = p.names[:i+1]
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
	for _, name := range p.names {
		if err := server.exec("SAVEPOINT " + sqltext.Name(name)); err != nil {
			return err
		}
	}
	p.verified = false
	return nil
}
