// Package filter selects the databases and tables that a migration copies and replicates.
//
// A pattern is db or db.table; db and db.* are equivalent. An asterisk matches any sequence of
// characters. Inside backticks every character is literal, and two backticks stand for one.
package filter

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Filter selects tables by name. A table is selected if it matches a pattern in Include, and
// matches no pattern in Exclude. An empty Include matches all tables. A malformed pattern (see
// Validate) matches nothing.
type Filter struct {
	Include []string `json:"include,omitempty"`
	Exclude []string `json:"exclude,omitempty"`
	// IgnoreCase is set for a source server whose lower_case_table_names is not 0.
	IgnoreCase bool `json:"ignore_case,omitempty"`
}

// Validate reports all malformed patterns.
func (f Filter) Validate() error {
	var all []error
	for _, text := range slices.Concat(f.Include, f.Exclude) {
		if _, err := parse(text); err != nil {
			all = append(all, fmt.Errorf("parse the pattern %q: %w", text, err))
		}
	}
	return errors.Join(all...)
}

// Empty reports whether the filter has no patterns, and so selects everything.
func (f Filter) Empty() bool { return len(f.Include)+len(f.Exclude) == 0 }

// Table reports whether a table or view is selected. Triggers are selected with their table.
func (f Filter) Table(schema, name string) bool {
	schema, name = f.fold(schema), f.fold(name)
	matches := func(p pattern) bool { return p.schema.matches(schema) && p.table.matches(name) }
	return (len(f.Include) == 0 || f.any(f.Include, matches)) && !f.any(f.Exclude, matches)
}

// Schema reports whether the filter can select any table of a database. If so, the database itself,
// its stored routines and its events are selected too.
func (f Filter) Schema(name string) bool {
	name = f.fold(name)
	partly := func(p pattern) bool { return p.schema.matches(name) }
	return (len(f.Include) == 0 || f.any(f.Include, partly)) && !f.any(f.Exclude, matchesWholeSchema(name))
}

// WholeSchema reports whether every table of a database is selected, whatever its name.
func (f Filter) WholeSchema(name string) bool {
	name = f.fold(name)
	partly := func(p pattern) bool { return p.schema.matches(name) }
	return (len(f.Include) == 0 || f.any(f.Include, matchesWholeSchema(name))) && !f.any(f.Exclude, partly)
}

// Narrow returns a filter without wildcards, which excludes by exact name the existing objects that
// f does not select. For example, the exclusion shop.tmp* becomes shop.tmp1 and shop.tmp2, so that
// it cannot match a table that is created later. The argument lists the existing objects, each as a
// pair of a database name and a table name. An empty table name means the database itself.
func (f Filter) Narrow(objects [][]string) Filter {
	quote := func(name string) string { return "`" + strings.ReplaceAll(name, "`", "``") + "`" }
	exact := Filter{IgnoreCase: f.IgnoreCase}
	for _, o := range objects {
		switch schema, name := o[0], o[1]; {
		case name == "" && !f.Schema(schema):
			exact.Exclude = append(exact.Exclude, quote(schema))
		case name != "" && f.Schema(schema) && !f.Table(schema, name):
			exact.Exclude = append(exact.Exclude, quote(schema)+"."+quote(name))
		}
	}
	return exact
}

func matchesWholeSchema(schema string) func(pattern) bool {
	return func(p pattern) bool { return p.schema.matches(schema) && p.table.matchesAll() }
}

func (f Filter) fold(text string) string {
	if f.IgnoreCase {
		return strings.ToLower(text)
	}
	return text
}

func (f Filter) any(patterns []string, matches func(pattern) bool) bool {
	return slices.ContainsFunc(patterns, func(text string) bool {
		p, err := parse(f.fold(text))
		return err == nil && matches(p)
	})
}
