package applier

import (
	"context"
	"fmt"

	"github.com/phxsql/phxsql/internal/mysql/table"
)

// Suspect is a table whose FULLTEXT indexes may miss rows, and that the server's start could not
// rebuild.
type Suspect struct {
	Table  table.Name
	Reason error // why the table was not rebuilt
	// NameUnsure is set if the table may have another name by now.
	NameUnsure bool

	stored table.InnoDBTable
}

// Suspects returns the result of the server's start, or of the last Refresh. It never blocks.
func (f *FullTextIndexes) Suspects() []Suspect {
	if list := f.suspects.Load(); list != nil {
		return *list
	}
	return nil
}

// Refresh returns the suspects under their current names. It forgets those that a statement has
// rebuilt or dropped.
func (f *FullTextIndexes) Refresh(ctx context.Context) ([]Suspect, error) {
	before := f.suspects.Load()
	if before == nil {
		return nil, nil
	}
	var list []Suspect
	for _, s := range *before {
		if s.stored.ID == "" {
			list = append(list, s)
			continue
		}
		now, err := s.stored.Current(ctx, f.DB())
		if err != nil {
			return nil, fmt.Errorf("look up %v: %w", s.Table, err)
		}
		if now.ID != "" {
			list = append(list, s.storedAs(now))
		}
	}
	f.suspects.CompareAndSwap(before, &list) // a restart may have replaced the list
	return list, nil
}

// storedAs follows a RENAME TABLE.
func (s Suspect) storedAs(now table.InnoDBTable) Suspect {
	if now == s.stored {
		return s
	}
	name, plain := now.Name()
	if plain {
		s.Table = name
	}
	s.NameUnsure = !plain
	s.stored = now
	return s
}
