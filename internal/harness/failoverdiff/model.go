package failoverdiff

import (
	"fmt"
	"slices"
	"strings"
)

type (
	row struct{ k, v int }
	// contents holds the expected rows of one table, as a map from column k to the values of column
	// v. For example, the rows (1, 7) and (1, 8) are stored as {1: {7, 8}}.
	contents map[int][]int
	// model holds the tables of a scene by name.
	model  map[string]contents
	change func(model)
)

func (m model) table(name string) contents {
	if m[name] == nil {
		m[name] = contents{}
	}
	return m[name]
}

func (c contents) lines() []string {
	var lines []string
	for k, values := range c {
		for _, v := range values {
			lines = append(lines, fmt.Sprintf("%d|%d", k, v))
		}
	}
	return lines
}

type outcome int

const (
	acknowledged outcome = iota
	refused              // the transaction was refused or rolled back
	unknown
)

// record is what a client knows about a transaction.
type record struct {
	outcome outcome
	changes []change
	ddl     *definitionChange
}

// Check compares a server's query results with the outcomes that the clients recorded. Each
// acknowledged transaction must be present, and each refused transaction must be absent. A
// transaction with an unknown outcome must be either fully present or fully absent.
func (r *Run) Check(got Answers) []Difference {
	var found []Difference
	for _, s := range r.plan.Scenes {
		found = slices.Concat(found, checkRows(s, r.records[s], got), checkDefinitions(r.records[s], got))
	}
	return found
}

// checkRows compares the rows in a scene's tables with the rows expected from the clients'
// transactions. A transaction with an unknown outcome may or may not have committed. checkRows
// tries every combination of such outcomes, and returns the differences for the combination that
// matches best. There are few combinations, because a session stops at its first unknown outcome.
func checkRows(s *Scene, records []record, got Answers) []Difference {
	open := 0
	for _, r := range records {
		if r.outcome == unknown {
			open++
		}
	}
	var closest []Difference
	for committed := range 1 << open {
		m := replay(records, committed)
		var found []Difference
		for _, t := range append([]*table{s.ledger}, s.tables...) {
			if t != nil && !t.derived {
				q := readKey{t.name, modelColumns}
				found = append(found, compare(q, m[t.name].lines(), got[q])...)
			}
		}
		if len(found) == 0 {
			return nil
		}
		if closest == nil || size(found) < size(closest) {
			closest = found
		}
	}
	return closest
}

// replay computes the expected rows by applying the acknowledged transactions. It also applies the
// i-th transaction with an unknown outcome if bit i of the argument committed is set.
func replay(records []record, committed int) model {
	m := model{}
	for _, r := range records {
		apply := r.outcome == acknowledged
		if r.outcome == unknown {
			apply, committed = committed&1 == 1, committed>>1
		}
		if apply {
			for _, c := range r.changes {
				c(m)
			}
		}
	}
	return m
}

func checkDefinitions(records []record, got Answers) []Difference {
	var found []Difference
	for _, r := range records {
		if r.ddl == nil || r.ddl.adds == "" || r.outcome == unknown {
			continue
		}
		d := Difference{Table: r.ddl.table, Through: definition}
		switch present := strings.Contains(strings.Join(got[readKey{d.Table, definition}], "\n"), r.ddl.adds); {
		case !present && r.outcome == acknowledged:
			d.Missing = []string{r.ddl.adds}
		case present && r.outcome == refused:
			d.Extra = []string{r.ddl.adds}
		default:
			continue
		}
		found = append(found, d)
	}
	return found
}
