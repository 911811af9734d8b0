package determinism

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/platform/coalesce"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// pinned lists the pinned variables: session variables, such as div_precision_increment, that
// affect expressions but cannot be logged with row changes. Followers evaluate the expressions with
// the global value. A session must therefore have the global value too, if it uses a table whose
// expressions depend on the variable.
var pinned = table.PinnedVariables

// assignment describes what a command assigns to a pinned variable. The zero value means that the
// command leaves the variable unchanged.
type assignment struct {
	values []string // all assigned values, in lowercase
	first  bool     // the session's earlier value is replaced before the command can open a table
}

// differs reports whether any statement of the command could run with a non-global value of the
// variable. The answer can depend on the value that the session had before the command. In that
// case, the callback must report whether that earlier value is non-global.
func (a assignment) differs(global string, session func() (bool, error)) (bool, error) {
	switch {
	case slices.ContainsFunc(a.values, func(v string) bool { return v != "default" && !strings.EqualFold(v, global) }):
		return true, nil
	case a.first:
		return false, nil
	}
	return session()
}

// differsFromGlobal reports whether a session's value of a variable differs from the global value.
func differsFromGlobal(name string, session, global variables) bool {
	return !strings.EqualFold(session[name], global[name])
}

// affectedBy reports, for each pinned variable, whether SQL text defines an expression that depends
// on that variable.
func affectedBy(text string) *[len(pinned)]bool {
	var affects [len(pinned)]bool
	expressions := expressionsOf(text)
	for i, p := range pinned {
		affects[i] = slices.ContainsFunc(expressions, p.Affects)
	}
	return &affects
}

func mentionsPinned(text string) bool {
	return containsAny(text, pinned[0].Name, pinned[1].Name, pinned[2].Name, pinned[3].Name)
}

// dependents lists the database objects that depend on pinned variables (see pinned), with one map
// for each variable. The keys are object names (see qualifiedKey), and the values are table names.
// For example, if table t has a stored generated column a / 3 and view v selects from t, then the
// map for div_precision_increment maps both t and v to t.
type dependents [len(pinned)]map[string]string

func (d *dependents) any() bool {
	return slices.ContainsFunc(d[:], func(names map[string]string) bool { return len(names) > 0 })
}

// mayBeIn reports whether SQL text could open one of the objects in d. The session's default schema
// is unknown, so an unqualified name matches in every schema.
func (d *dependents) mayBeIn(recognized *sqltext.Script) bool {
	return slices.ContainsFunc(d[:], func(names map[string]string) bool { return dependentIn(recognized, "", inAnySchema(names)) != "" })
}

// inAnySchema takes one map of a dependents value, and returns a copy in which each object is also
// listed with an empty schema name. A lookup without a schema then finds the objects of all
// schemas.
func inAnySchema(names map[string]string) map[string]string {
	anywhere := maps.Clone(names)
	for key, table := range names {
		_, name, _ := strings.Cut(key, "\x00")
		anywhere[qualifiedKey("", name)] = table
	}
	return anywhere
}

// dependentsCache is a cache of the objects that depend on pinned variables. DDL that could change
// these objects invalidates the cache. The cache is safe for concurrent use.
type dependentsCache struct {
	// reads lets concurrent sessions share one scan of the data dictionary. Otherwise each session
	// that finds the cache empty would run its own scan, and on a new master all sessions find it
	// empty.
	reads coalesce.Queries[struct{}, dependentsResult]

	mu      sync.Mutex
	current *dependents // nil if the dependent objects must be read again
	after   gtid.GTID   // the newest statement that invalidated the cache
	pending map[table.Name]announcement
	running map[*running]bool
}

// mayDepend is a quick filter. If it returns false, the text has no expression that depends on a
// pinned variable.
func mayDepend(text string) bool { return containsAny(text, "/", "aes_", "name", "%", "week") }

// Observe keeps track of which tables depend on pinned variables (see pinned). It is called for
// each statement in the log, before any server commits the statement. It does not block.
func (m *Master) Observe(s journal.Statement) {
	if interrupt := m.announce(s.Query, s.GTID); interrupt != nil {
		go interrupt(context.Background())
	}
	m.forgetDependents(s)
}

// forgetDependents discards the known dependents if a statement may change them.
func (m *Master) forgetDependents(s journal.Statement) {
	c := &m.dependents
	c.mu.Lock()
	defer c.mu.Unlock()
	none := c.current != nil && !c.current.any()
	// Invalidate the cache, unless it is known that no table depends on a pinned variable and the
	// statement cannot change that. A new index, constraint or stored column can change it, by
	// making followers compute an existing virtual column.
	if !none || mayDepend(s.Query.Text) || containsAny(s.Query.Text, "index", "key", "unique", "check", "stored") {
		c.current, c.after = nil, s.GTID
	}
}

// Dependent returns the name of a table that depends on the given pinned variable, or "" if there
// is none. A table also counts if DDL in progress is about to create the dependency.
func (m *Master) Dependent(ctx context.Context, variable string) (string, error) {
	d, err := m.allDependents(ctx)
	if err != nil {
		return "", err
	}
	for i, p := range pinned {
		if p.Name == variable && len(d[i]) > 0 {
			return slices.Min(slices.Collect(maps.Values(d[i]))), nil
		}
	}
	return "", nil
}

// allDependents is like readDependents, but includes the dependencies that DDL in progress is about
// to create.
func (m *Master) allDependents(ctx context.Context) (*dependents, error) {
	announced, err := m.allAnnounced(ctx)
	if err != nil {
		return nil, err
	}
	d, err := m.readDependents(ctx)
	if err != nil || !announced.any() {
		return d, err
	}
	for i := range announced {
		maps.Copy(announced[i], d[i])
	}
	return &announced, nil
}

type dependentsResult struct {
	dependents *dependents
	err        error
}

func (m *Master) readDependents(ctx context.Context) (*dependents, error) {
	c := &m.dependents
	c.mu.Lock()
	current := c.current
	c.mu.Unlock()
	if current != nil {
		return current, nil
	}
	r := c.reads.Get(struct{}{}, func() (r dependentsResult) {
		r.dependents, r.err = m.refreshDependents(context.WithoutCancel(ctx)) // other sessions need the result too
		return r
	})
	return r.dependents, r.err
}

// refreshDependents reads which database objects depend on pinned variables (see pinned), and
// caches the result unless DDL has made it outdated. If another goroutine has already filled the
// cache, it returns the cached result.
func (m *Master) refreshDependents(ctx context.Context) (*dependents, error) {
	c := &m.dependents
	c.mu.Lock()
	current, after := c.current, c.after
	c.mu.Unlock()
	if current != nil {
		return current, nil
	}
	executed, err := m.o.Server.ExecutedSet(ctx)
	if err != nil {
		return nil, err
	}
	if current, err = findDependents(ctx, m.o.Server, false); err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.pending, func(_ table.Name, a announcement) bool {
		return a.expired() || (a.gtid != gtid.GTID{} && executed.Contains(a.gtid))
	})
	if c.after == after && (after == gtid.GTID{} || executed.Contains(after)) {
		c.current = current
	}
	return current, nil
}

// findDependents reads from the server which objects depend on pinned variables. If virtual is
// true, it also considers virtual columns without an index.
func findDependents(ctx context.Context, server *sqladmin.Inspector, virtual bool) (*dependents, error) {
	expressions, err := server.StoredExpressions(ctx, virtual)
	if err != nil {
		return nil, err
	}
	var d dependents
	found := false
	for i, p := range pinned {
		d[i] = map[string]string{}
		for _, e := range expressions {
			if p.Affects(sqltext.Tokenize(strings.ReplaceAll(e.Text, `\'`, "'"), sqltext.Mode{})) {
				d[i][qualifiedKey(e.Schema, e.Name)], found = e.Schema+"."+e.Name, true
			}
		}
	}
	if !found {
		return &d, nil
	}
	uses, err := server.References(ctx)
	for _, names := range d {
		for grown := len(names) > 0; grown; {
			grown = false
			for _, u := range uses {
				if user := qualifiedKey(u.Schema, u.Name); names[user] == "" {
					if t := dependentIn(stored(u.Text), u.Schema, names); t != "" {
						names[user], grown = t, true
					}
				}
			}
		}
	}
	return &d, err
}

func qualifiedKey(schema, name string) string { return strings.ToLower(schema + "\x00" + name) }

// dependentIn returns a table that depends on a pinned variable and that the SQL text could open,
// directly or through another object such as a view. It returns "" if there is none. The parameter
// names is the variable's map from a dependents value. Unqualified names are resolved in the given
// schema.
func dependentIn(recognized *sqltext.Script, schema string, names map[string]string) string {
	for i := 0; i < len(recognized.Statements) && len(names) > 0; i++ {
		s := &recognized.Statements[i]
		if s.Verb.Is("use") {
			schema = s.Head(2).At(1).Value()
		} else if table := dependentInTokens(s.All(), schema, names); table != "" {
			return table
		}
	}
	return ""
}

func dependentInTokens(tokens iter.Seq[sqltext.Token], schema string, names map[string]string) string {
	var previous, earlier sqltext.Token
	for t := range tokens {
		in := schema
		if previous.Is(".") && earlier.IsName() {
			in = earlier.Value()
		}
		if t.IsName() && !previous.Is("as") {
			if table := names[qualifiedKey(in, t.Value())]; table != "" {
				return table
			}
		}
		earlier, previous = previous, t
	}
	return ""
}

// admitPinned checks a command that would use or define a table with a dependency on a pinned
// variable. It refuses the command if the session's value of that variable differs from the global
// value. The caller must call the returned function when the command has ended or has been refused.
func (m *Master) admitPinned(ctx context.Context, c *proxy.GuardedCommand, s script) (done func(), err error) {
	if !c.Session.Watched || s.onlySets {
		return nil, m.checkPinned(ctx, c, s, func(int) string { return "" })
	}
	// The order of these steps ensures that no concurrent DDL is missed. First record the command
	// as running, so that later DDL can interrupt it. Then read the dependencies that uncommitted
	// DDL will create. Read the committed dependencies last. In the reverse order, DDL that commits
	// between the two reads would appear in neither.
	done = m.track(ctx, c, s)
	announced, err := m.allAnnounced(ctx)
	var d *dependents
	switch {
	case err != nil:
	case s.indexes:
		d, err = findDependents(ctx, m.o.Server, true)
	default:
		d, err = m.readDependents(ctx)
	}
	var schema string
	if err == nil && (d.mayBeIn(c.Script) || announced.mayBeIn(c.Script)) { // the default schema costs a query
		schema, _, err = m.o.Server.Activity(ctx, c.Connection)
	}
	if err != nil {
		return done, refusal(err.Error())
	}
	return done, m.checkPinned(ctx, c, s, func(i int) string {
		return cmp.Or(dependentIn(c.Script, schema, d[i]), dependentIn(c.Script, schema, announced[i]),
			dependentInDynamic(c.Session, s, d[i]), dependentInDynamic(c.Session, s, announced[i]))
	})
}

// checkPinned refuses a command that depends on a pinned variable (see pinned) whose session value
// differs from the global value. The callback receives a variable's index in the array pinned. It
// must return a table that the command opens and that depends on that variable, or "".
func (m *Master) checkPinned(ctx context.Context, c *proxy.GuardedCommand, s script, uses func(variable int) string) error {
	for i, p := range pinned {
		table := definedTable
		if !slices.ContainsFunc(s.expressions, p.Affects) {
			if table = uses(i); table == "" {
				continue
			}
		}
		global, err := m.o.Server.GlobalVariables(ctx, p.Name)
		if err != nil {
			return refusal(err.Error())
		}
		differs, err := s.assigned[p.Name].differs(global[p.Name], func() (bool, error) {
			rows, err := c.Query("SELECT 1 FROM DUAL WHERE @@SESSION." + p.Name + " <> @@GLOBAL." + p.Name + " LIMIT 1")
			return rows > 0, err
		})
		if err != nil {
			return err
		}
		if differs {
			return refusal(pinnedReason(p.Name, global[p.Name], table))
		}
	}
	return nil
}

const definedTable = "the table that it defines"

func pinnedReason(variable, global, table string) string {
	return fmt.Sprintf("%s must have its global value, %s, for this statement: %s has expressions that depend on it, and followers "+
		"compute them with that value; set it to DEFAULT", variable, global, table)
}
