package sqladmin

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/sql/charset"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Program is a stored routine, a trigger or a view.
type Program struct {
	Schema     string `json:"schema"`
	Definition string `json:"definition"` // a CREATE statement in UTF-8
	SQLMode    string `json:"sql_mode"`
}

// Programs returns the stored programs and views that a session's statements can invoke, except
// those that MySQL installs. It fails if a program is dropped meanwhile.
func (s *Sessions) Programs(ctx context.Context) (programs []Program, err error) {
	listed, err := table.Loader(ctx, s.db).Programs(ddl.Procedure, ddl.Function, ddl.Trigger, ddl.View)
	for _, l := range listed {
		p := Program{Schema: l.Name.Schema}
		if l.Kind == ddl.View {
			p.Definition = "CREATE VIEW " + sqltext.Name(l.Name.Name) + " AS " + l.Body
		} else if err := s.showProgram(ctx, &p, catalog.IDOf(l)); err != nil {
			return nil, fmt.Errorf("read %s %v: %w", l.Kind, l.Name, err)
		}
		programs = append(programs, p)
	}
	return programs, err
}

// showProgram reads the exact definition of a routine or trigger; see schema.Program.Body.
func (s *Sessions) showProgram(ctx context.Context, p *Program, id catalog.ID) error {
	row, err := table.FirstRecord(ctx, s.db, "SHOW CREATE "+string(id.Kind)+" "+id.Qualified().Quoted())
	if err != nil {
		return err
	}
	p.Definition, p.SQLMode = cmp.Or(row["create procedure"], row["create function"], row["sql original statement"]), row["sql_mode"]
	if p.Definition == "" {
		return errors.New("the server does not show its definition")
	}
	return s.decodeProgram(ctx, p, id, row["character_set_client"])
}

// decodeProgram reads the definition of a program that was not written in UTF-8 again. SHOW CREATE
// converts all of it from the program's character set, although the names in its head are in UTF-8.
// The definition is left as it is if that character set cannot express those names.
func (s *Sessions) decodeProgram(ctx context.Context, p *Program, id catalog.ID, client string) error {
	set := charset.ByName(client)
	if set == nil || sqltext.EncodingOf(client) == sqltext.UTF8 || charset.IsASCII(p.Definition) {
		return nil
	}
	conn, end, err := s.Session(ctx)
	if err != nil {
		return err
	}
	defer end()
	o, err := catalog.Read(ctx, conn, id)
	if errors.Is(err, catalog.ErrUnrepresentable) || errors.Is(err, table.ErrInexact) {
		return nil
	}
	if charset.IsASCII(o.Text) { // swe7 would read characters of SQL's syntax as letters
		p.Definition = o.Text
	} else if text, ok := set.Decode(o.Text); ok {
		p.Definition = text
	}
	return err
}
