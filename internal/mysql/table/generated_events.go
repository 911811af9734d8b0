package table

import (
	"cmp"
	"context"
	"errors"
	"fmt"
)

// serverDefaults is the statement that resets the session variables to the server's defaults.
// Replicas and most clients evaluate expressions with these values.
const serverDefaults = resetEnvironment + ", time_zone = DEFAULT"

// Variables holds the session variables with which a row event must be applied. They matter because
// the server recomputes generated columns, even if the event already contains their values. The
// zero value selects the server's defaults.
type Variables struct {
	environment environment
	custom      bool
}

// With sets the session variables to v and calls f. Afterward, it resets them to the values with
// which this package normally works; see Settings.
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

// PlanEvents returns, for each row, the session variables that reproduce the row's stored generated
// values. It prefers the server's defaults. It is meant for rows that are applied as row events, in
// order and within one transaction.
//
// PlanEvents returns ErrInexact if no settings reproduce a row. It also does so if a row needs an
// sql_mode other than SQLMode, or a div_precision_increment other than the global one. Changing
// div_precision_increment requires reopening the table, which is impossible within a transaction.
func (p *Planner) PlanEvents(ctx context.Context, s Session, rows []Row) ([]Variables, error) {
	positions, rest, err := p.tryDefaults(ctx, s, rows)
	list := make([]Variables, len(rows))
	if err != nil || len(rest) == 0 {
		return list, err
	}
	groups, err := p.Plan(ctx, s, rest)
	for _, g := range groups {
		for i, v := range variables {
			if (i == divPrecision || v.name == "sql_mode") && g.environment[i] != 0 {
				return nil, fmt.Errorf("%w: a stored generated column depends on %s", ErrInexact, v.name)
			}
		}
		for _, row := range g.Rows {
			list[positions[&row[0]]] = Variables{*g.environment, true}
		}
	}
	return list, err
}

// Replicates reports whether a replica would compute the same values for the stored generated
// columns as the given rows contain.
func (p *Planner) Replicates(ctx context.Context, s Session, rows []Row) (bool, error) {
	_, others, err := p.tryDefaults(ctx, s, rows)
	return len(others) == 0, err
}

// tryDefaults returns, as "rest", the rows whose generated values the server's default variables do
// not reproduce. The map "positions" gives the input index of each of these rows. A slice cannot be
// a map key, so the key is the address of the row's first value, &row[0].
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
	positions = map[*[]byte]int{}
	columns := scratch.Stored()
	i := 0
	err = scratch.Read(ctx, s, Filter{Index: PrimaryKey}, func(row Row) error {
		wanted, differs := row.Clone(), false // start from the row as the server prints it, for example with ZEROFILL padding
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
