package rewrite

import (
	"bytes"
	"maps"
	"slices"
	"strings"
)

// Memory is what a session has set up at its server, as far as its statements tell, so that
// another server can be set up in the same way. The zero value is a session that has set up
// nothing.
//
// It sees statements only: what a stored routine sets is unknown, and Vague says so.
type Memory struct {
	// Settings are the SET statements that made the session's variables what they are, in order.
	Settings []string
	// Schema is the default one.
	Schema string
	// Locks are those that GET_LOCK gave. They stay, too: until the session had one again elsewhere,
	// another session could have it, and both would rely on it.
	Locks []string
	// Vague says that the session may have set up what its statements do not tell.
	Vague bool
	// Once says that the last statement was about the next one, as SET TRANSACTION is.
	Once bool
	// Asked is the lock that the last statement has asked for, if its answer tells whether the
	// session got it.
	Asked string

	// Parsing is another number when texts may mean something else than before, in the same default
	// schema: by the character set, or the SQL mode.
	Parsing int

	parsing string            // the last setting that matters to it
	several bool              // the last text held several statements: if it fails, some may be done
	read    int               // so many Settings, from the first, are needed: the last of them may read the others
	stays   map[string]string // what no other server can be given: what it is, for people
	before  *Memory           // as it was before the last statement that changed it
}

// maxSettings and maxSettingsSize limit what is kept; more of it counts as vague.
const (
	maxSettings     = 32
	maxSettingsSize = 4 << 10
)

// leaving are the beginnings of statements that leave something in the session.
var leaving = []string{"set", "use", "prepare", "execute", "deallocate", "create", "drop", "lock", "unlock", "flush", "handler", "call", "/*!"}

// setsID is a function that with an argument sets what it returns without one.
const setsID = "last_insert_id"

// Notes reports whether a statement, or its beginning, may leave something in the session. It
// is quick, and false for nearly everything that applications send.
func (m *Memory) Notes(text []byte) bool {
	text = start(text)
	if m.Once || begins(text, leaving) || len(m.stays) > 0 && begins(text, []string{"start", "begin"}) {
		return true
	}
	for at := 0; ; at++ {
		i := bytes.IndexByte(text[at:], '@')
		if at += i; i < 0 || at+1 == len(text) {
			break
		}
		if text[at+1] == '@' { // a system variable
			at++
		} else if at == 0 || !isLetter(text[at-1]) { // no address of mail
			return true
		}
	}
	for rest := text; ; {
		i := bytes.IndexByte(rest, '(')
		if i < 0 {
			break
		}
		name := bytes.TrimRight(rest[:i], " \t\r\n")
		if n := len(name); n >= 5 && (name[n-1]|0x20 == 'k' || name[n-1]|0x20 == 's') && bytes.Contains(bytes.ToLower(name[n-5:]), []byte("lock")) {
			return true
		}
		if n := len(name); n >= len(setsID) && name[n-1]|0x20 == 'd' && bytes.EqualFold(name[n-len(setsID):], []byte(setsID)) {
			return true
		}
		rest = rest[i+1:]
	}
	return bytes.Contains(text, []byte(";")) && several(text)
}

// start cuts off what stands before a statement: spaces, and comments that are not executed.
func start(text []byte) []byte {
	for {
		text = bytes.TrimLeft(text, " \t\r\n\f\v(")
		end := -1
		switch {
		case bytes.HasPrefix(text, []byte("/*")) && !bytes.HasPrefix(text, []byte("/*!")):
			if end = bytes.Index(text, []byte("*/")); end >= 0 {
				end += 2
			}
		case bytes.HasPrefix(text, []byte("#")), bytes.HasPrefix(text, []byte("--")):
			end = bytes.IndexByte(text, '\n')
		}
		if end < 0 {
			return text
		}
		text = text[end:]
	}
}

// several reports whether statements that leave something may stand behind others.
func several(text []byte) bool {
	for {
		i := bytes.IndexByte(text, ';')
		if i < 0 {
			return false
		}
		text = start(text[i+1:])
		if begins(text, leaving) {
			return true
		}
	}
}

// Statement takes a text that the session sends; it may hold several statements.
func (m *Memory) Statement(text []byte) {
	was := *m
	was.before, was.stays = nil, maps.Clone(m.stays)
	m.before, m.Once, m.Asked, m.several = &was, false, "", false
	l := lexer{text: string(text)}
	n := 0
	for more := true; more; {
		var one statement
		if one, more = l.statement(); len(one.tokens) > 0 {
			m.note(one)
			n++
		}
	}
	m.several = n > 1
}

// Prepared takes the text of a statement that the session prepares, and may execute at any
// time.
func (m *Memory) Prepared(text []byte) {
	var one Memory
	one.Statement(text)
	switch {
	case one.Asked != "" || len(one.stays) > 0:
		m.stay("prepared", "a temporary table or a lock, made by a prepared statement")
	case one.Vague || one.Once || one.Schema != "" || len(one.Settings) > 0:
		m.Vague = true
	}
}

// Failed says that the server has refused the last text that Statement was given.
func (m *Memory) Failed() {
	switch {
	case m.several:
		m.Vague, m.Asked = true, ""
	case m.before != nil:
		*m = *m.before
	}
}

// Answered says that the server has carried out the last text, and whether the session got the
// lock that it Asked for.
func (m *Memory) Answered(got bool) {
	if got && m.Asked != "" {
		m.Locks = append(slices.Clip(m.Locks), m.Asked)
	}
	m.before, m.Asked = nil, ""
}

// Undone is the memory without the last text, if the server has not answered that yet.
func (m *Memory) Undone() Memory {
	if m.before != nil {
		return *m.before
	}
	return *m
}

// Stays tells what the session holds that no other server can be given, and that its client
// would miss; "" if nothing.
func (m *Memory) Stays() string {
	if len(m.Locks) > 0 {
		return "the lock '" + m.Locks[0] + "' of GET_LOCK"
	}
	for _, key := range slices.Sorted(maps.Keys(m.stays)) {
		if what := m.stays[key]; what != "" {
			return what
		}
	}
	return ""
}

// Moves reports whether another server can be given all that the session has set up.
func (m *Memory) Moves() bool { return !m.Vague && !m.Once && len(m.stays)+len(m.Locks) == 0 }

func (m *Memory) stay(key, what string) {
	if m.stays == nil {
		m.stays = map[string]string{}
	}
	m.stays[key] = what
}

func (m *Memory) note(one statement) {
	m.functions(one)
	switch {
	case one.is(0, "set"):
		m.set(one)
		return
	case one.is(0, "use") && len(one.tokens) == 2:
		m.Schema = one.tokens[1].text
	case one.is(0, "prepare") && len(one.tokens) > 1:
		m.stay("statement "+one.tokens[1].text, "") // nobody waits for it, but it cannot move
	case one.is(0, "deallocate", "drop") && one.is(1, "prepare") && len(one.tokens) > 2:
		delete(m.stays, "statement "+one.tokens[2].text)
	case one.is(0, "create") && one.is(1, "temporary"):
		key := "table " + one.names(2)[0]
		if _, known := m.stays[key]; known {
			key = "tables" // of one name in two schemas, maybe: a DROP does not tell them apart
		}
		m.stay(key, "a temporary table")
	case one.is(0, "drop"):
		for _, name := range one.names(1) {
			delete(m.stays, "table "+name)
		}
	case one.is(0, "lock", "unlock") && one.is(1, "instance"):
		if delete(m.stays, "instance"); one.is(0, "lock") {
			m.stay("instance", "a lock of the instance")
		}
	case one.is(0, "lock"):
		m.stay("lock", "locked tables")
	case one.is(0, "flush") && one.find(1, "with", "for") > 0:
		m.stay("read lock", "locked tables")
	case one.is(0, "unlock"):
		delete(m.stays, "lock")
		delete(m.stays, "read lock")
	case one.is(0, "start") && one.is(1, "transaction"), one.is(0, "begin"):
		delete(m.stays, "lock")
	case one.is(0, "handler") && one.find(1, "open") > 0:
		m.stay("handler", "an open HANDLER")
	case one.is(0, "handler") && one.find(1, "close") > 0:
		delete(m.stays, "handler")
	case one.is(0, "call", "execute"):
		m.Vague = true
	case one.is(0, "get", "load"):
		m.Vague = m.Vague || slices.ContainsFunc(one.tokens, func(t token) bool { return t.is("@") })
	}
}

// names returns the tables that a CREATE or DROP names, without their schemas.
func (s statement) names(from int) []string {
	var names []string
	for i := from; i < len(s.tokens); i++ {
		if s.is(i, "temporary", "table", "tables", "if", "not", "exists", ",", ".") {
			continue
		}
		if names = append(names, strings.ToLower(s.tokens[i].text)); s.is(i+1, ".") {
			names = names[:len(names)-1]
		} else if !s.is(i+1, ",") {
			break
		}
	}
	return append(names, "")
}

// functions looks for locks and for variables that are set in the middle of a statement.
func (m *Memory) functions(one statement) {
	for i, t := range one.tokens {
		switch {
		case t.kind != word && !t.is("@"):
		case t.is("get_lock") && one.is(i+1, "("):
			if one.asksLock() {
				m.Asked = one.tokens[3].text
			} else {
				m.stay("named lock", "a lock of GET_LOCK")
			}
		case t.is("release_lock") && one.is(i+1, "("):
			if i+2 < len(one.tokens) {
				if at := slices.IndexFunc(m.Locks, func(name string) bool { return strings.EqualFold(name, one.tokens[i+2].text) }); at >= 0 {
					m.Locks = slices.Delete(slices.Clone(m.Locks), at, at+1)
				}
			}
		case t.is("release_all_locks"):
			m.Locks = nil
			delete(m.stays, "named lock")
		case t.is(setsID) && one.is(0, "select", "do") && one.is(i+1, "(") && !one.is(i+2, ")"): // other statements tell the value in their answer
			m.Vague = true
		case t.is("into") && one.is(i+1, "@"), t.is("@") && !one.is(0, "set") && one.is(i+2, ":") && one.is(i+3, "="):
			m.Vague = true
		}
	}
}

// asksLock reports whether the statement is SELECT GET_LOCK('name', seconds) and nothing else.
func (s statement) asksLock() bool {
	n := len(s.tokens)
	return (n == 7 || n == 8 && s.is(5, "-")) && s.is(0, "select") && s.is(1, "get_lock") && s.tokens[3].kind == str && s.is(4, ",") && s.is(n-1, ")")
}

// pure are functions that say the same at any server and at any time.
var pure = []string{
	"select", "concat", "concat_ws", "replace", "if", "ifnull", "nullif", "coalesce", "upper", "lower", "trim", "cast", "convert", "char", "binary", "unhex", "hex",
	"in", "and", "or", "not", "date", "time", "timestamp", "datetime", "decimal", "session", "local", "=", ",", "(", "+", "-", "*", "/", ":",
}

// changing are words without parentheses that do not.
var changing = []string{
	"from", "current_timestamp", "current_date", "current_time", "current_user", "localtime", "localtimestamp", "utc_timestamp", "utc_date", "utc_time",
	"last_insert_id", "identity", "hostname", "server_id", "server_uuid", "pseudo_thread_id", "warning_count", "error_count", "rand_seed1", "rand_seed2", "gtid_executed",
}

func (m *Memory) set(one statement) {
	reads := false
	for i := 1; i < len(one.tokens); i++ {
		if one.is(i, "(") && one.tokens[i-1].kind != ident && !one.is(i-1, pure...) || one.is(i, changing...) {
			m.Vague = true
			return
		}
		reads = reads || one.is(i, "@", "@@") && i > 1 && !one.is(i-1, ",")
		if one.is(i, "global") && i > 2 && one.is(i-1, "@@") && !one.is(i-2, ",") { // its value may be another one by now
			m.Vague = true
			return
		}
	}
	a, single := one.assignment()
	switch {
	case one.is(1, "transaction"), single && a.name == "insert_id":
		m.Once = true
		return
	case one.is(1, "password"), one.is(1, "default") && one.is(2, "role"), single && a.global:
		return // nothing of the session
	}
	text := one.text[one.tokens[0].from:one.tokens[len(one.tokens)-1].to]
	list := slices.Clone(m.Settings)
	calm := single && (a.user || slices.Contains(calm, a.name)) || one.is(1, "session") && one.is(2, "transaction")
	switch {
	case !calm && text == m.parsing && (one.find(1, ",") < 0 || slices.Index(list, text) == len(list)-1):
		return // as it is
	case !calm:
		m.parsing = text
		m.Parsing++
	case !reads:
		list = append(list[:m.read], slices.DeleteFunc(list[m.read:], func(old string) bool { return old == text || single && replaces(a, old) })...)
	}
	m.Settings = append(list, text)
	if reads {
		m.read = len(m.Settings)
	}
	size := 0
	for _, s := range m.Settings {
		size += len(s)
	}
	if len(m.Settings) > maxSettings || size > maxSettingsSize {
		m.Settings, m.read, m.Vague = nil, 0, true
	}
}

// calm are variables that change the meaning of no text: what was set later may come before them.
var calm = []string{
	"autocommit", "transaction_isolation", "transaction_read_only", "foreign_key_checks", "unique_checks", "max_execution_time",
	"wait_timeout", "interactive_timeout", "lock_wait_timeout", "innodb_lock_wait_timeout", "net_read_timeout", "net_write_timeout",
}

// replaces reports whether an assignment makes an earlier SET needless.
func replaces(a assignment, earlier string) bool {
	l := lexer{text: earlier}
	one, _ := l.statement()
	b, single := one.assignment()
	return single && b.user == a.user && b.name == a.name
}
