package table

import (
	"context"
	"errors"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// PlanZones returns, for each row, the time zone that reproduces the row's stored generated values.
// It is meant for row events in the replicated log. Of the session variables that can affect
// generated columns, the log can record only time_zone for such events. The result for a row is ""
// in two cases: the server's defaults already reproduce the row, or no time zone reproduces it.
func (p *Planner) PlanZones(ctx context.Context, s Session, rows []Row) (zones []string, err error) {
	zones = make([]string, len(rows))
	if !p.table.HasStoredGenerated() {
		return zones, nil
	}
	if err := p.prepare(ctx, s); err != nil {
		return nil, err
	}
	if _, depends := ZoneDependence(p.create); !depends {
		return zones, nil
	}
	positions, rest, err := p.tryDefaults(ctx, s, rows)
	switch inexact := errors.Is(err, ErrInexact); {
	case inexact && len(rows) > 1: // some row has a value without an exact SQL literal; isolate that row
		left, leftErr := p.PlanZones(ctx, s, rows[:len(rows)/2])
		right, rightErr := p.PlanZones(ctx, s, rows[len(rows)/2:])
		return append(left, right...), errors.Join(leftErr, rightErr)
	case inexact:
		return zones, nil
	case err != nil:
		return nil, err
	}
	defer func() { err = errors.Join(err, p.table.dropScratch(ctx, s)) }()
	candidates := variables[timeZone].values
	for n, first := 0, p.lastZone; n < len(candidates) && len(rest) > 0; n++ {
		e := environment{timeZone: (first + n) % len(candidates)}
		g, others, err := p.match(ctx, s, e, rest)
		if wire.IsServerError(err) { // an expression can fail in the wrong time zone
			continue
		} else if err != nil {
			return nil, err
		}
		for _, row := range g.Rows {
			zones[positions[&row[0]]], p.lastZone = strings.Trim(candidates[e[timeZone]], "'"), e[timeZone]
		}
		rest = others
	}
	return zones, nil
}
