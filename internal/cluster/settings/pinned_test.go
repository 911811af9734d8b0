package settings

import (
	"context"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

func TestPinnedVariablesCannotChangeUnderDependentTable(t *testing.T) {
	file := config.Default()
	sh := &Shared{o: Options{File: &file, Dependent: func(context.Context, string) (string, error) { return "d.t", nil }}}
	for _, p := range table.PinnedVariables {
		for value, refused := range map[string]bool{"7": true, pinnedDefaults[p.Name]: false} {
			inFiles := sh.checkPinned(t.Context(), &journal.Settings{}, config.Common{p.Name: value}, nil)
			inSettings := sh.checkPinned(t.Context(), &journal.Settings{}, nil, map[string]string{config.OptionKey(p.Name): value})
			if (inFiles != nil) != refused || (inSettings != nil) != refused {
				t.Errorf("%s = %s: in the files: %v; as a setting: %v", p.Name, value, inFiles, inSettings)
			}
		}
	}
}
