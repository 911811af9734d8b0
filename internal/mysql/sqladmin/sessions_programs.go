package sqladmin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/sql/charset"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Program is a stored routine, a trigger or a view.
type Program struct {
	Schema     string `json:"schema"`
	Definition string `json:"definition"` // a CREATE statement in UTF-8
	SQLMode    string `json:"sql_mode"`

	kind, name string
}

// Programs returns the stored programs and views that a session's statements can invoke, except
// those in the sys schema. It fails if a program is dropped meanwhile.
func (s *Sessions) Programs(ctx context.Context) ([]Program, error) {
	programs, err := s.listPrograms(ctx)
	if err != nil {
		return nil, fmt.Errorf("list stored programs: %w", err)
	}
	for i := range programs {
		p := &programs[i]
		if p.kind == "VIEW" {
			p.Definition = "CREATE VIEW " + sqltext.Name(p.name) + " AS " + p.Definition
			continue
		}
		// Use SHOW CREATE, because INFORMATION_SCHEMA shows a program's body without the escape
		// characters of its string literals.
		row, err := table.FirstRecord(ctx, s.db, "SHOW CREATE "+p.kind+" "+sqltext.Name(p.Schema)+"."+sqltext.Name(p.name))
		if err != nil {
			return nil, fmt.Errorf("read %s %s.%s: %w", p.kind, p.Schema, p.name, err)
		}
		p.Definition, p.SQLMode = cmp.Or(row["create procedure"], row["create function"], row["sql original statement"]), row["sql_mode"]
		if p.Definition == "" {
			return nil, fmt.Errorf("read %s %s.%s: the server does not show its definition", p.kind, p.Schema, p.name)
		}
		if err := s.decodeProgram(ctx, p, row["character_set_client"]); err != nil {
			return nil, fmt.Errorf("read %s %s.%s: %w", p.kind, p.Schema, p.name, err)
		}
	}
	return programs, nil
}

// decodeProgram reads the definition of a program that was not written in UTF-8 again. SHOW CREATE
// converts all of it from the program's character set, although the names in its head are in UTF-8.
// The definition is left as it is if that character set cannot express those names.
func (s *Sessions) decodeProgram(ctx context.Context, p *Program, client string) error {
	set := charset.ByName(client)
	if set == nil || sqltext.EncodingOf(client) == sqltext.UTF8 || charset.IsASCII(p.Definition) {
		return nil
	}
	conn, end, err := s.Session(ctx)
	if err != nil {
		return err
	}
	defer end()
	o, err := catalog.Read(ctx, conn, catalog.ID{Kind: catalog.Kind(strings.ToLower(p.kind)), Schema: p.Schema, Name: p.name})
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

func (s *Sessions) listPrograms(ctx context.Context) ([]Program, error) {
	rows, err := table.Strings(ctx, s.db, `
		SELECT CAST(routine_type AS BINARY), CAST(routine_schema AS BINARY), CAST(routine_name AS BINARY), NULL
			FROM information_schema.routines WHERE routine_schema <> 'sys'
		UNION ALL SELECT 'TRIGGER', trigger_schema, trigger_name, NULL FROM information_schema.triggers WHERE trigger_schema <> 'sys'
		UNION ALL SELECT 'VIEW', table_schema, table_name, view_definition FROM information_schema.views WHERE table_schema <> 'sys'`)
	var programs []Program
	for _, row := range rows {
		programs = append(programs, Program{kind: row[0], Schema: row[1], name: row[2], Definition: row[3]})
	}
	return programs, err
}
