package autoincrement

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/proxy/programs"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// maxMarks limits the marks. At the limit, one mark for all tables takes the place of each new one.
const maxMarks = 1 << 16

// mark stands for tables into which a client may have inserted.
type mark struct {
	// table is a table or a view. An empty schema or name matches every one.
	table table.Name
	// program, if not zero, is a name that invokes stored programs. The mark then stands for the
	// tables of their statements instead.
	program statement.Name
}

func (m mark) isPattern() bool { return m.program == 0 && (m.table.Schema == "" || m.table.Name == "") }

// marks records when each mark was last added. The zero value is ready to use.
type marks struct {
	mu   sync.Mutex
	last map[mark]*time.Time
}

func (s *marks) add(m mark) {
	now := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	if at := s.last[m]; at != nil {
		*at = now
		return
	}
	if s.last == nil {
		s.last = map[mark]*time.Time{}
	}
	if len(s.last) >= maxMarks {
		m = mark{}
	}
	m.table.Schema, m.table.Name = strings.Clone(m.table.Schema), strings.Clone(m.table.Name) // do not keep the statement's text
	s.last[m] = new(now)
}

// list returns the marks. The patterns come last, because they can take long to resolve.
func (s *marks) list() []mark {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := slices.Collect(maps.Keys(s.last))
	exact := slices.DeleteFunc(slices.Clone(all), mark.isPattern)
	return append(exact, slices.DeleteFunc(all, func(m mark) bool { return !m.isPattern() })...)
}

// forget removes a mark, unless it has been added since the given time.
func (s *marks) forget(m mark, since time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if at := s.last[m]; at != nil && at.Before(since) {
		delete(s.last, m)
	}
}

func (s *marks) reset() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.last = nil
}

// Note implements proxy.Counters. Dynamic SQL, and a command whose text is not known, mark all
// tables of the default schema.
func (k *Keeper) Note(script *sqltext.Script, schema string) {
	if script.Text == "" {
		k.marks.add(tableMark(schema, ""))
	}
	for i := range script.Statements {
		switch s := &script.Statements[i]; {
		case syntax.Begins(s, "use"):
			schema, _ = syntax.Target(s)
		case syntax.Begins(s, "execute"):
			k.marks.add(tableMark(schema, ""))
		case syntax.Begins(s, "insert", "replace", "load"):
			qualifier, name := syntax.Target(s)
			k.marks.add(tableMark(cmp.Or(qualifier, schema), name))
		}
	}
	for key, traits := range k.o.Programs().Invoked(script, programs.InsertsRows|programs.Executes) {
		k.marks.add(mark{program: key})
		if traits&programs.Executes != 0 {
			k.marks.add(tableMark(schema, ""))
		}
	}
}

// tableMark returns the mark of a table. A name in another character set than UTF-8 cannot be looked
// up, so it matches every name.
func tableMark(schema, name string) mark {
	if !utf8.ValidString(schema) {
		schema = ""
	}
	if !utf8.ValidString(name) {
		name = ""
	}
	return mark{table: table.Name{Schema: schema, Name: name}}
}
