package table

import (
	"cmp"
	"context"
	"errors"
	"fmt"
)

// serverDefaults selects the variables with which replicas and most clients compute expressions.
const serverDefaults = resetEnvironment + ", time_zone = DEFAULT"

// Variables are session variables for applying row events. The server computes generated columns
// again even if an event has their values. The zero value selects the server's defaults.
type Variables struct {
	environment environment
	custom      bool
}

// With calls f with the variables set, and then restores Settings.
func (v Variables) With(ctx context.Context, s Session, f func() error) error {
	set := serverDefaults
	if v.custom {
		set = v.environment.statement()
	}
	if err := Exec(ctx, s, set); err != nil {
		return err
	}
	return cmp.Or(f(), Exec(ctx, s, resetEnvironment))
}

// PlanEvents is like Plan for rows that are written in order within one transaction. It returns the
// variables for each row, and prefers the server's defaults. A transaction cannot reopen a table,
// so a row that needs another div_precision_increment results in ErrInexact, as does one that needs
// another sql_mode.
func (p *Planner) PlanEvents(ctx context.Context, s Session, rows []Row) ([]Variables, error) {
	positions, rest, err := p.tryDefaults(ctx, s, rows)
	list := make([]Variables, len(rows))
	if err != nil || len(rest) == 0 {
		return list, err
	}
	groups, err := p.Plan(ctx, s, rest)
	for _, g := range groups {
		for i, v := range variables {
			if i == divPrecision && p.table.Divides() || v.name == "sql_mode" && g.environment[i] != 0 {
				return nil, fmt.Errorf("%w: a stored generated column depends on %s", ErrInexact, v.name)
			}
		}
		for _, row := range g.Rows {
			list[positions[&row[0]]] = Variables{*g.environment, true}
		}
	}
	return list, err
}

// Replicates reports whether a replica would compute the same stored generated values as the rows
// contain.
func (p *Planner) Replicates(ctx context.Context, s Session, rows []Row) (bool, error) {
	_, others, err := p.tryDefaults(ctx, s, rows)
	return len(others) == 0, err
}

// tryDefaults returns the rows that the server's defaults do not reproduce, and their positions by
// the address of their first value.
func (p *Planner) tryDefaults(ctx context.Context, s Session, rows []Row) (positions map[*[]byte]int, rest []Row, err error) {
	if err := p.prepare(ctx, s); err != nil {
		return nil, nil, err
	}
	if err := Exec(ctx, s, p.create); err != nil {
		return nil, nil, err
	}
	defer func() { err = errors.Join(err, p.table.dropScratch(ctx, s)) }()
	scratch := p.table.As(p.table.scratch())
	if err := (Variables{}).With(ctx, s, func() error { return scratch.Write(ctx, s, Insert, rows) }); err != nil {
		return nil, nil, err
	}
	positions, columns, i := map[*[]byte]int{}, scratch.Stored(), 0
	err = scratch.Read(ctx, s, Filter{Index: PrimaryKey}, func(row Row) error {
		wanted, differs := row.Clone(), false // as the server prints it, for example with ZEROFILL
		for n, c := range columns {
			if c.Generated && c.Literal(rows[i][n]) != c.Literal(row[n]) {
				wanted[n], differs = rows[i][n], true
			}
		}
		if differs {
			positions[&wanted[0]], rest = i, append(rest, wanted)
		}
		i++
		return nil
	})
	return positions, rest, err
}
