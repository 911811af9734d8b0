package consistency

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/phxsql/phxsql/internal/platform/datadir"
)

// allTables is the placeholder for "every table". It is used when the tables with differing rows
// are unknown.
var allTables = Table{}

// maxFindings limits how many differing tables are recorded by name. Beyond the limit, the
// placeholder allTables is recorded, which marks every table as differing.
const maxFindings = 1000

// finding records a table that differs between members.
type finding struct {
	Table
	Reason string `json:"reason"` // shown in the status, so it must not contain key values of rows
	// Disputed means that the difference was found while this member was the master, and that
	// followers matched each other but not this member. If Disputed is false, this member is a
	// follower that differs from the master.
	Disputed bool `json:"disputed,omitempty"`
	// Explained means that the master's rows are authoritative even if followers match each other
	// and not the master. It is set if DDL explains the difference, or if an operator has accepted
	// the master's rows.
	Explained bool `json:"explained,omitempty"`

	version uint64 // changes whenever a difference is found again or a row is repaired
}

func (f finding) name() string {
	if f.Table == allTables {
		return "all tables"
	}
	return f.String()
}

// findings holds the differences that consistency checks have found in this member's data. The list
// is stored in the server's data directory, so that it stays with the data that it describes.
// Changes take effect immediately, and become durable when the save method is called. The type is
// safe for concurrent use.
type findings struct {
	path string // if empty, the findings are kept only in memory

	mu      sync.Mutex
	list    []finding
	version uint64

	saving sync.Mutex
	saved  uint64
}

// load reads the findings from their file. If the file is unreadable, all tables are assumed to
// differ.
func (f *findings) load(path string) {
	f.path = path
	var err error
	if f.list, _, err = datadir.Load[[]finding](path); err != nil {
		f.list = []finding{{Table: allTables, Reason: "the list of differing tables is unreadable: " + err.Error()}}
	}
}

// save makes all changes durable.
func (f *findings) save() error {
	f.saving.Lock()
	defer f.saving.Unlock()
	f.mu.Lock()
	list, version := slices.Clone(f.list), f.version
	f.mu.Unlock()
	if version == f.saved || f.path == "" {
		return nil
	}
	var err error
	if len(list) == 0 {
		err = datadir.Remove(f.path)
	} else {
		err = datadir.Save(f.path, list)
	}
	if err != nil {
		return fmt.Errorf("store the list of differing tables: %w", err)
	}
	f.saved = version
	return nil
}

// add records a finding, and reports whether it is new. If the table already has a finding, the
// earlier reason is kept.
func (f *findings) add(n finding) (isNew bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.version++
	at := -1
	for i := range f.list {
		old := &f.list[i]
		if old.Table == n.Table {
			at = i
		}
		if old.Table == n.Table || (old.Table == allTables && !n.Disputed) {
			old.version = f.version
		}
	}
	if at < 0 && len(f.list) >= maxFindings && !n.Disputed {
		n.Table, n.Reason = allTables, fmt.Sprintf("more than %d tables differ", maxFindings)
		at = slices.IndexFunc(f.list, func(old finding) bool { return old.Table == allTables })
	}
	n.version = f.version
	if at < 0 {
		f.list = append(f.list, n)
		return true
	}
	old := &f.list[at]
	if old.Disputed != n.Disputed {
		*old = n
		return true
	}
	old.Explained = old.Explained || n.Explained
	return false
}

// remove deletes the findings that match, and returns them.
func (f *findings) remove(match func(finding) bool) (removed []finding) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.list = slices.DeleteFunc(f.list, func(n finding) bool {
		if !match(n) {
			return false
		}
		removed = append(removed, n)
		f.version++
		return true
	})
	return removed
}

// where returns the findings that match.
func (f *findings) where(match func(finding) bool) []finding {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(f.list), func(n finding) bool { return !match(n) })
}

func differs(f finding) bool  { return !f.Disputed }
func disputed(f finding) bool { return f.Disputed }

// renamed keeps track of differing tables across RENAME TABLE. If a table that differs from the
// master's is renamed, all tables are marked as differing. Marking only the renamed table would
// require its exact new name, but only the normalized name is known, such as "gr?e" for "Größe";
// see foldName.
func (f *findings) renamed(list []alteration) {
	for _, a := range list {
		if a.from == (Table{}) {
			continue
		}
		for _, n := range f.where(func(n finding) bool { return differs(n) && (n.folded() == a.from || n.Table == allTables) }) {
			f.add(finding{Table: allTables, Reason: n.name() + " differed and was renamed", Explained: n.Explained})
		}
	}
}

// summary describes findings in one line, or returns "" if there are none.
func summary(list []finding) string {
	const shown = 5
	var parts []string
	for _, f := range list[:min(len(list), shown)] {
		parts = append(parts, f.name()+" ("+f.Reason+")")
	}
	if len(list) > shown {
		parts = append(parts, fmt.Sprintf("%d more tables", len(list)-shown))
	}
	return strings.Join(parts, ", ")
}
