package table

import (
	"context"
	"errors"
	"strings"
)

// PlanZones returns, for each row, the time zone that reproduces the row's stored generated values.
// It is meant for row events in the replicated log, which can record no other session variable. A
// row's zone is empty if the server's defaults reproduce the row. If PlanEvents returns ErrInexact
// for any of the rows, all zones are empty.
func (p *Planner) PlanZones(ctx context.Context, s Session, rows []Row) ([]string, error) {
	zones := make([]string, len(rows))
	if !p.table.HasStoredGenerated() {
		return zones, nil
	}
	planned, err := p.PlanEvents(ctx, s, rows)
	if errors.Is(err, ErrInexact) {
		return zones, nil
	}
	for row, v := range planned {
		for i, candidates := range variables {
			if v.custom && candidates.name == "time_zone" {
				zones[row] = strings.Trim(candidates.values[v.environment[i]], "'")
			}
		}
	}
	return zones, err
}
