package settings

import (
	"context"
	"log/slog"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

func TestVariableCannotChangeWhileTableDependsOnIt(t *testing.T) {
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

func TestRefusedOptionInConfigFilesIsLoggedAsWarning(t *testing.T) {
	for failure, warns := range map[error]bool{nil: true, context.DeadlineExceeded: false} {
		var log strings.Builder
		k := optionKeeper{Shared: &Shared{o: Options{File: new(config.Default()), Logger: slog.New(slog.NewTextHandler(&log, nil)),
			Dependent: func(context.Context, string) (string, error) { return "d.t", failure }}}}
		k.logNotRecorded(k.checkPinned(t.Context(), &journal.Settings{}, config.Common{"div_precision_increment": "7"}, nil))
		if got := log.String(); (strings.Contains(got, "level=WARN") && strings.Contains(got, "d.t")) != warns {
			t.Errorf("lookup error %v: the log has %q", failure, got)
		}
	}
}
