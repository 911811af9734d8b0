package programs

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Index finds the code of stored programs and views by the names that invoke them. It is immutable.
type Index struct {
	// Incomplete is set if programs may be missing. Otherwise the index has all that exist, and
	// possibly some that have just been dropped; see Catalog.Refresh.
	Incomplete bool

	bodies map[statement.Name][]*Body
	traits map[statement.Name]Traits // including those of the programs that are used indirectly
	// These are the traits that CALL, a query, and any other statement can reach.
	called, queried, implicit Traits
}

// executeArgument stands for the procedure of the sys schema that executes its argument.
var executeArgument = newBody("CREATE PROCEDURE execute_prepared_stmt(q TEXT) BEGIN SET @phxsql = q; PREPARE phxsql FROM @phxsql; EXECUTE phxsql; END",
	sqltext.Mode{}, "sys", "")

// NewIndex returns an index of the given code.
func NewIndex(bodies ...*Body) *Index {
	x := &Index{bodies: map[statement.Name][]*Body{}, traits: map[statement.Name]Traits{}}
	bodies = append(slices.Clip(bodies), executeArgument)
	for _, b := range bodies {
		for _, key := range b.keys() {
			x.bodies[key] = append(x.bodies[key], b)
		}
	}
	for changed := true; changed; {
		changed = false
		for _, b := range bodies {
			traits := b.traits
			for _, used := range b.uses {
				traits |= x.traits[used]
			}
			if b.Kind == ddl.Procedure {
				x.called |= traits
			} else { // a function or trigger fails at DDL and dynamic SQL
				traits &^= Defines | Executes
				x.implicit |= traits
			}
			if b.Kind == ddl.Function {
				x.queried |= traits
			}
			for _, key := range b.keys() {
				changed = changed || traits&^x.traits[key] != 0
				x.traits[key] |= traits
			}
		}
	}
	return x
}

// Index returns the code of the programs.
func (c *Catalog) Index() *Index {
	if x := c.index.Load(); x != nil {
		return x
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.index.Load() == nil {
		x := NewIndex(slices.Concat(c.loadedBodies, c.observedBodies)...)
		x.Incomplete = !c.complete
		c.index.Store(x)
	}
	return c.index.Load()
}

// refreshTimeout limits how long Refresh waits for a server, and how soon it tries again after a
// failure.
const refreshTimeout = 10 * time.Second

// Refresh returns an index without the programs that have been dropped. It loads the catalog if
// that may be outdated. If no load succeeds, it returns the same as Index.
func (c *Catalog) Refresh(ctx context.Context) *Index {
	ctx, cancel := context.WithTimeout(ctx, refreshTimeout)
	defer cancel()
	c.mu.Lock()
	wanted := c.changes
	c.mu.Unlock()
	outdated := func() bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		return (!c.complete || c.loadedChanges < wanted) && c.source.Load != nil && time.Since(c.refreshFailed) > refreshTimeout
	}
	const attempts = 3 // a load fails if a program is dropped meanwhile
	var err error
	for i := 0; i < attempts && outdated(); i++ {
		err = c.loadIf(ctx, time.Now, outdated)
	}
	if err != nil {
		c.mu.Lock()
		c.refreshFailed = time.Now()
		c.mu.Unlock()
	}
	return c.Index()
}

// Queried returns the traits that a query can reach, which are those of all functions.
func (x *Index) Queried() Traits { return x.queried }

// HasFunction reports whether a call may be that of a stored function.
func (x *Index) HasFunction(name table.Name) bool { return len(x.find(ddl.Function, name)) > 0 }

// reach returns the traits that a statement can reach, judging by its first word.
func (x *Index) reach(verb sqltext.Token) Traits {
	switch {
	case verb.Is("call"):
		return x.called | x.implicit
	case verb.Is("select", "set", "do"):
		return x.queried
	}
	return x.implicit
}

// Invoked returns the names in a script through which it may run a program with one of the wanted
// traits, each with those of the traits that it has. It does not follow the script's own dynamic
// SQL.
func (x *Index) Invoked(script *sqltext.Script, wanted Traits) iter.Seq2[statement.Name, Traits] {
	return func(yield func(statement.Name, Traits) bool) {
		for i := range script.Statements {
			s := &script.Statements[i]
			if x.reach(s.Verb)&wanted == 0 {
				continue
			}
			for t := range s.All() {
				if !t.IsName() {
					continue
				}
				key := KeyOf(t.Value())
				if traits := x.traits[key] & x.reach(s.Verb) & wanted; traits != 0 && !yield(key, traits) {
					return
				}
			}
		}
	}
}

// Reachable returns each statement of the programs that a name may invoke, directly or through
// others.
func (x *Index) Reachable(key statement.Name) (all []Statement) {
	seen := map[statement.Name]bool{key: true}
	for pending := []statement.Name{key}; len(pending) > 0; pending = pending[1:] {
		for _, b := range x.bodies[pending[0]] {
			for s := range Statements(b.code().steps) {
				own := *s
				own.Schema, own.Program = b.Name.Schema, b
				all = append(all, own)
			}
			for _, used := range b.uses {
				if !seen[used] && x.traits[used] != 0 {
					seen[used] = true
					pending = append(pending, used)
				}
			}
		}
	}
	return all
}

// find returns the code of one kind that a name invokes. An empty schema matches every schema.
func (x *Index) find(kind ddl.Kind, name table.Name) (found []*Body) {
	for _, b := range x.bodies[KeyOf(name.Name)] {
		schema := cmp.Or(b.Name.Schema, name.Schema)
		if b.Kind == kind && maySpell(b.invokedBy, name.Name) && maySpell(schema, cmp.Or(name.Schema, schema)) {
			found = append(found, b)
		}
	}
	return found
}

// maySpell reports whether two names may be the same. A name in another character set than UTF-8
// cannot be compared.
func maySpell(a, b string) bool {
	return strings.EqualFold(a, b) || !utf8.ValidString(a) || !utf8.ValidString(b) || sqltext.FoldRoutineName(a) == sqltext.FoldRoutineName(b)
}
