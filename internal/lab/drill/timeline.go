package drill

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"
)

// timeline determines what a database must contain after it is restored to a point in time. It uses
// only the responses that clients received in the workloads named set, bank, xa and ddl. A write
// that was acknowledged before the point in time must be present. A write that was refused, or that
// began after the point in time, must be absent. Any other write may be present or absent.
type timeline struct {
	begun  time.Time
	writes map[string][]record // by workload
}

func readTimeline(path string, begun time.Time) (timeline, error) {
	t := timeline{begun, map[string][]record{}}
	f, err := os.Open(path)
	if err != nil {
		return t, fmt.Errorf("read history: %w", err)
	}
	defer f.Close()
	lines := json.NewDecoder(f)
	lines.UseNumber() // row IDs exceed the precision of float64
	for lines.More() {
		var r record
		if err := lines.Decode(&r); err != nil {
			return t, fmt.Errorf("read history: %w", err)
		}
		if r.Outcome != "read" && timelineChecks[r.Load] != nil {
			t.writes[r.Load] = append(t.writes[r.Load], r)
		}
	}
	return t, nil
}

// pastWrite is a write that began before the point in time to which a backup was restored. It
// includes the outcome that the client knew at that point.
type pastWrite struct {
	what    any
	outcome Outcome
}

// number returns a number from the JSON value with which the workload described the write. If the
// value is an object, number returns the named field, such as "id". If the value is itself a
// number, number returns that value.
func (w pastWrite) number(field string) (int64, bool) {
	value := w.what
	if fields, ok := value.(map[string]any); ok {
		value = fields[field]
	}
	text, _ := value.(json.Number)
	n, err := text.Int64()
	return n, err == nil
}

func (t timeline) asOf(load string, at time.Time) []pastWrite {
	var writes []pastWrite
	now := int64(at.Sub(t.begun))
	for _, r := range t.writes[load] {
		switch {
		case r.Begin > now:
		case r.Outcome == outcomeWords[Refused]:
			writes = append(writes, pastWrite{r.What, Refused})
		case r.Outcome == outcomeWords[Acknowledged] && r.End <= now:
			writes = append(writes, pastWrite{r.What, Acknowledged})
		default:
			writes = append(writes, pastWrite{r.What, Unknown})
		}
	}
	return writes
}

// timelineChecks holds a function for each workload. Each function returns the differences between
// a node's data and the workload's recorded writes.
var timelineChecks = map[string]func(context.Context, Target, Ports, []pastWrite) ([]string, error){
	"set": checkPastSet, "bank": checkPastBank, "xa": checkPastXA, "ddl": checkPastDDL,
}

// compare returns an error unless a restored cluster agrees with the history at a point in time.
func (t timeline) compare(ctx context.Context, c Target, at time.Time) error {
	var errs []error
	for load := range t.writes {
		violations, err := timelineChecks[load](ctx, c, c.Ports()[0], t.asOf(load, at))
		errs = append(errs, err)
		if len(violations) > 0 {
			errs = append(errs, fmt.Errorf("workload %s: %s", load, strings.Join(violations, "; ")))
		}
	}
	return errors.Join(errs...)
}

func outcomesByID(writes []pastWrite) map[int64]Outcome {
	outcomes := map[int64]Outcome{}
	for _, w := range writes {
		id, _ := w.number("id")
		outcomes[id] = w.outcome
	}
	return outcomes
}

func checkPastSet(ctx context.Context, c Target, p Ports, writes []pastWrite) ([]string, error) {
	present, err := rowIDs(ctx, c, p.RO)
	if err != nil {
		return nil, err
	}
	return checkSet(p.Node, "rows", outcomesByID(writes), present), nil
}

func checkPastBank(ctx context.Context, c Target, p Ports, writes []pastWrite) ([]string, error) {
	return (&bank{env: Env{Target: c}, transfers: outcomesByID(writes)}).checkNode(ctx, p)
}

func checkPastXA(ctx context.Context, c Target, p Ports, writes []pastWrite) ([]string, error) {
	txns := map[int64]*xaTxn{}
	for _, w := range writes {
		if id, ok := w.number("prepare"); ok {
			txns[id] = &xaTxn{id: id, prepared: w.outcome}
		}
		for _, decision := range []string{"COMMIT", "ROLLBACK"} {
			if id, ok := w.number(decision); ok && w.outcome != Refused {
				txns[id].commit, txns[id].decided = decision == "COMMIT", w.outcome
			}
		}
	}
	rows, prepared, err := (&xa{env: Env{Target: c}}).readState(ctx, p)
	if err != nil {
		return nil, err
	}
	violations := checkXA(p.Node, txns, rows, prepared)
	for id := range prepared {
		if txns[id] == nil {
			violations = append(violations, fmt.Sprintf("transaction %d is prepared before it began", id))
		}
	}
	return violations, nil
}

// ddlObject matches the ddl workload's statements that create or drop a table, view, procedure or
// role. These are the kinds of objects that the query ddlObjects finds on a server.
var ddlObject = regexp.MustCompile(`^(CREATE|DROP) (?:TABLE|VIEW|PROCEDURE|ROLE) ([tvpr]\d+)\b`)

const ddlObjects = `SELECT CAST(table_name AS BINARY) FROM information_schema.tables ` +
	`WHERE table_schema = '` + ddlSchema + `' AND LEFT(table_name, 1) IN ('t', 'v')
	UNION ALL SELECT CAST(routine_name AS BINARY) FROM information_schema.routines WHERE routine_schema = '` + ddlSchema + `'
	UNION ALL SELECT CAST(user AS BINARY) FROM mysql.user WHERE user REGEXP '^r[0-9]+$'`

func checkPastDDL(ctx context.Context, c Target, p Ports, writes []pastWrite) ([]string, error) {
	db, err := c.Open(p.RO, "")
	if err != nil {
		return nil, err
	}
	defer db.Close()
	present, err := query(ctx, db, ddlObjects)
	if err != nil {
		return nil, err
	}
	return compareObjects(writes, present), nil
}

func compareObjects(writes []pastWrite, present []string) []string {
	must, may := map[string]bool{}, map[string]bool{}
	for _, w := range writes {
		if m := ddlObject.FindStringSubmatch(fmt.Sprint(w.what)); m != nil {
			creates, certain := m[1] == "CREATE", w.outcome == Acknowledged
			must[m[2]], may[m[2]] = creates && certain, creates || !certain
		}
	}
	var violations []string
	for name, required := range must {
		if required && !slices.Contains(present, name) {
			violations = append(violations, name+" is missing")
		}
	}
	for _, name := range present {
		if !may[name] {
			violations = append(violations, name+" must not exist")
		}
	}
	return violations
}
