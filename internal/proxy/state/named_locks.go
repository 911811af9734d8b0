package state

import (
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/charset"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// lockName identifies a lock of GET_LOCK. The zero value is an unknown name.
type lockName struct {
	plain string // the name in lowercase, if it is known and consists of ASCII characters
	// Any other name is an SQL expression, which is valid with one character_set_connection. Different
	// expressions can have the same value.
	expression, charset string
}

func (n lockName) known() bool { return n != lockName{} }

func (n lockName) mayEqual(other lockName) bool {
	return n.plain == "" || other.plain == "" || n.plain == other.plain
}

func literalName(name string) lockName {
	if charset.IsASCII(name) {
		return lockName{plain: strings.Clone(strings.ToLower(name))}
	}
	return lockName{expression: stringLiteral([]byte(name), "utf8mb4", "")}
}

// namedLock is one or more levels of a lock.
type namedLock struct {
	lockName
	granted bool // false if the session may or may not hold it
	nested  int  // the number of further levels
}

// namedLocks lists the levels that a session may hold. It is immutable.
type namedLocks []namedLock

func (l namedLocks) levels() (n int) {
	for _, x := range l {
		n += 1 + x.nested
	}
	return n
}

// push adds a level, and pop removes one from an element. Both change the list.
func (l namedLocks) push(name lockName, granted bool) namedLocks {
	i := slices.IndexFunc(l, func(x namedLock) bool { return x.lockName == name && x.granted == granted })
	if i < 0 {
		return append(l, namedLock{lockName: name, granted: granted})
	}
	l[i].nested++
	return l
}

func (l namedLocks) pop(i int) namedLocks {
	if l[i].nested == 0 {
		return slices.Delete(l, i, i+1)
	}
	l[i].nested--
	return l
}

// lockUse is one execution of a statement.LockCall.
type lockUse struct {
	action  statement.LockAction
	name    lockName
	certain bool // the function was evaluated exactly once
	result  lockResult
}

type lockResult uint8

const (
	resultUnseen lockResult = iota
	resultOne
	resultOther // 0, -1 or NULL
)

// after returns the locks after a call.
func (l namedLocks) after(u lockUse) namedLocks {
	same := func(x namedLock) bool { return u.name.known() && x.lockName == u.name }
	l = slices.Clone(l)
	held := slices.IndexFunc(l, func(x namedLock) bool { return x.lockName == u.name && x.granted })
	switch {
	case u.action == statement.ReleaseAll && u.certain:
		return nil
	case u.result == resultOther && u.action == statement.Acquire:
		return l
	case u.result == resultOther:
		return slices.DeleteFunc(l, same)
	case u.action == statement.Acquire:
		return l.push(u.name, u.result == resultOne && u.name.known())
	case u.certain && held >= 0:
		return l.pop(held)
	}
	for i := range l {
		l[i].granted = l[i].granted && !l[i].mayEqual(u.name)
	}
	if i := slices.IndexFunc(l, same); u.certain && i >= 0 {
		return l.pop(i)
	}
	if u.result == resultOne && len(l) > 0 { // only the number of levels is still known
		return namedLocks{{nested: l.levels() - 1}}.pop(0)
	}
	return l
}

// exact reports whether the session holds precisely the listed levels.
func (l namedLocks) exact() bool {
	return !slices.ContainsFunc(l, func(x namedLock) bool { return !x.granted })
}

// inspected returns the locks, given the names that the server has listed. The server does not show the levels,
// but each lock has one if the session cannot hold more.
func (l namedLocks) inspected(names []string) (known namedLocks, ok bool) {
	if len(names) > 0 && l.levels() >= len(names) && l.exact() {
		return l, true
	}
	if len(names) == 0 || l.levels() != len(names) {
		return l, false
	}
	for _, name := range names {
		known = append(known, namedLock{lockName: literalName(name), granted: true})
	}
	return known, true
}

// lastLockUse lets lockAnswered correct what recordLock has assumed.
type lastLockUse struct {
	lockUse
	before namedLocks
}

// recordLock follows a statement's call of a locking function, whose value is not known yet.
func (c *Command) recordLock(call *statement.LockCall, result outcome, in *settings) {
	s := c.session
	if call.Action == statement.Acquire && len(s.held.locks) == maxResources {
		s.unknown |= statement.TakesLocks
		return
	}
	rows, _ := s.settings.effective("sql_select_limit")
	u := lockUse{action: call.Action, name: c.lockName(call, in), certain: call.Certain && result == succeeded && rows != "0"}
	if call == c.returnedLockCall() {
		c.lock = &lastLockUse{u, s.held.locks}
	}
	s.held.locks = s.held.locks.after(u)
}

// returnedLockCall returns the call if the command's result is the value of a locking function.
func (c *Command) returnedLockCall() *statement.LockCall {
	if all := c.Analysis.Statements; len(all) == 1 && all[0].Lock != nil && all[0].Lock.Returned {
		return all[0].Lock
	}
	return nil
}

// rowOfOne returns the payload of a row that has the value 1 of a locking function.
func (c *Command) rowOfOne() string {
	if c.prepared != nil {
		return "\x00\x00\x01\x00\x00\x00\x00\x00\x00\x00"
	}
	return "\x011"
}

// lockAnswered is called with the only row of the command's response.
func (c *Command) lockAnswered(row []byte) {
	if c.lock == nil {
		return
	}
	switch string(row) {
	case c.rowOfOne():
		c.lock.result = resultOne
	case "\x010", "\xfb", "\x00\x04", strings.Repeat("\x00", 10), "\x02-1", "\x00\x00" + strings.Repeat("\xff", 8):
		c.lock.result = resultOther
	default:
		if c.returnedLockCall().Timestamped {
			c.lock.result = resultOne
		}
	}
	c.session.held.locks = c.lock.before.after(c.lock.lockUse)
}

// maxLockName limits the expression for a name, in bytes.
const maxLockName = 1 << 10

func (c *Command) lockName(call *statement.LockCall, in *settings) lockName {
	texts := c.textParameters()
	texts = texts[min(call.Skipped, len(texts)):]
	converts := in == nil || in.client != in.connection
	var expression strings.Builder
	for name := call.Name; len(name) > 0; name = name[1:] {
		t := name[0]
		value := t.Value()
		switch {
		case t.Is("?") && len(texts) > 0:
			value, texts = texts[0], texts[1:]
		case t.Is("database", "schema") && name.Is(2, ")") && in != nil && in.schema != "" && charset.IsASCII(in.schema):
			value, name = in.schema, name[2:]
		case t.Is("?", "database", "schema"):
			return lockName{}
		case t.Kind != sqltext.String:
			expression.WriteString(t.Text)
			continue
		}
		if len(call.Name) == 1 && charset.IsASCII(value) && len(value) < maxLockName {
			return literalName(value)
		}
		if in == nil || !isValidText(value, in) {
			return lockName{}
		}
		if converts && len(call.Name) == 1 && len(value) < maxLockName/2 {
			return lockName{expression: fmt.Sprintf("CONVERT(_%s X'%x' USING %s)", in.client, value, sqltext.Name(in.connection))}
		}
		fmt.Fprintf(&expression, "_%s X'%x'", in.client, value)
	}
	if converts || expression.Len() == 0 || expression.Len() > maxLockName {
		return lockName{}
	}
	return lockName{expression: expression.String(), charset: in.connection}
}

// Parameters returns the parameters of a COM_STMT_EXECUTE, or nil if they are not known.
func (c *Command) Parameters() []wire.Parameter {
	p := c.prepared
	if c.Code() != wire.ComStmtExecute || p == nil || p.parameters == 0 || p.overflow {
		return nil
	}
	parameters, _ := protocol.ParseParameters(c.payload, p.parameters, p.types, c.session.caps, p.longData...)
	return parameters
}

// textParameters returns the parameters of a COM_STMT_EXECUTE, up to the first one that is not a string.
func (c *Command) textParameters() (texts []string) {
	const (
		varchar     = 0x0f
		varString   = 0xfd
		fixedString = 0xfe
	)
	for _, x := range c.Parameters() {
		if x.Null || (x.Type != varchar && x.Type != varString && x.Type != fixedString) {
			break
		}
		value := wire.Cursor{Rest: x.Value}
		texts = append(texts, string(value.LenencBytes()))
	}
	return texts
}

// HasNamedLocks reports whether the session may hold a lock that its own statements have requested with GET_LOCK.
func (s *Session) HasNamedLocks() bool { return len(s.held.locks) > 0 }

// Preserve reads the values of the last statement, for a session that keeps its locks until its server is taken away.
func (s *Session) Preserve(conn Conn) error {
	moves := s.HasNamedLocks() && s.CheckExcept(Claimed{NamedLocks: true}) == nil
	if !moves || s.last.unknown == 0 || s.tx.open() {
		return nil
	}
	server := server{conn, s.caps}
	if err := s.last.capture(server); err != nil {
		return restoreFailed(err)
	}
	return restoreFailed(s.last.reinstate(server))
}

// LockLost returns the Obstacle for a session whose named locks cannot move.
func (s *Session) LockLost(why string) error {
	o := userLock(s.held.locks[0].plain)
	o.Detail += ", and " + why
	return o
}

// ReclaimLocks acquires the session's named locks on a new server, after Restore. No other session may have run
// since the old server was lost.
//
// The interrupted command can be nil. If it is the final release of a lock, a rival may hold that lock by now.
// The lock is then left out, and the first result is true: the client must get the response of Command.ConfirmRelease.
// The parameter final is false if statements are replayed next, which restores the values of the
// last result.
func (s *Session) ReclaimLocks(conn Conn, interrupted *Command, programs Programs, final bool) (released bool, err error) {
	locks := s.held.locks
	if interrupted != nil && interrupted.mayRelease(programs) {
		var ok bool
		if locks, ok = interrupted.locksToReclaim(); !ok {
			return false, s.LockLost("its last statement may have released it")
		}
	}
	calls := []string{"1"}
	for _, l := range locks {
		name := l.expression
		switch {
		case l.plain != "":
			name = stringLiteral([]byte(l.plain), "utf8mb4", "")
		case l.charset != "" && l.charset != s.settings.connection:
			return false, s.LockLost("its name depends on a character set that has changed")
		}
		calls = append(calls, "GET_LOCK("+name+", 1)") // the session's own previous connection may still be closing
		if l.nested > 0 {
			calls = append(calls, fmt.Sprintf("1 + BENCHMARK(%d, GET_LOCK(%s, 0))", l.nested, name))
		}
	}
	server := server{conn, s.caps}
	values, err := server.values(calls...)
	if err != nil {
		return false, restoreFailed(err)
	}
	if slices.ContainsFunc(values, func(v string) bool { return v != "1" }) {
		return false, s.LockLost("another session has acquired it")
	}
	if final && !s.last.resumeAfterQuery(1) {
		err = restoreFailed(s.last.reinstate(server))
	}
	return len(locks) < len(s.held.locks), err
}

func (c *Command) mayRelease(programs Programs) bool {
	return c.Code() == wire.ComReset || (c.Analysis.Effects|c.Indirect(programs))&statement.TakesLocks != 0 ||
		c.MayRun(func(s statement.Statement) bool { return s.Lock != nil && s.Lock.Action != statement.Acquire })
}

// locksToReclaim returns the locks that no rival can have had, although the command may have been executed.
func (c *Command) locksToReclaim() (locks namedLocks, ok bool) {
	all := c.Analysis.Statements
	if len(all) != 1 || all[0].Lock == nil || all[0].Lock.Action != statement.Release || !all[0].Lock.Certain || len(all[0].Assigned) > 0 {
		return nil, false
	}
	name, held := c.lockName(all[0].Lock, c.settings), c.session.held.locks
	for _, l := range held {
		switch {
		case l.lockName == name:
		case l.mayEqual(name):
			return nil, false
		default:
			locks = append(locks, l)
		}
	}
	if locks.levels() == held.levels()-1 {
		return locks, true
	}
	return held, true
}

// ConfirmRelease changes the server's response to the release of a lock that ReclaimLocks has left out, so that
// it reports success.
func (c *Command) ConfirmRelease(r *protocol.Response) {
	if r.Err == nil && len(r.Rows) == 1 {
		r.Payloads[len(r.Payloads)-2] = []byte(c.rowOfOne())
	}
}

// TakesNamedLock reports whether a query or a prepared statement is known to call GET_LOCK, either
// itself or in a stored routine. Of dynamic SQL, it sees only a PREPARE of a literal.
func (c *Command) TakesNamedLock(programs Programs) bool {
	if code := c.Code(); code != wire.ComQuery && code != wire.ComStmtExecute {
		return false
	}
	takes := func(e statement.Effects) bool {
		return e&(statement.TakesLocks|statement.RunsDynamicSQL) == statement.TakesLocks
	}
	statements := c.Analysis.Statements
	if c.Analysis.Kind() == statement.Prepare && statements[0].Source.Kind == sqltext.String {
		statements = c.analyze(new(statement.Analysis), statements[0].Source.Value, false).Statements
	}
	backup := false // the statements for the backup lock are calls of the node's own procedures
	for i := range statements {
		switch st := &statements[i]; {
		case st.LocksInstance, st.UnlocksInstance:
			backup = true
		case st.Lock != nil && st.Lock.Action == statement.Acquire, takes(st.Effects):
			return true
		}
	}
	if effects, _ := programs.Effects(c.Analysis.Names); backup || !takes(effects) {
		return false
	}
	// The effect can also be that of a trigger, or of a routine that has the name of a column.
	used := statement.WritesOf(c.Text, c.Mode)
	called, _ := programs.Effects(used.Names)
	return used.Calls || called&statement.NeedsMaster != 0
}
