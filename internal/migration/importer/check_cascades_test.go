package importer

import (
	"fmt"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/defects"
)

func TestCascadesAreReportedUnlessClusterHasNativeForeignKeys(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	old := startSource(t)
	run(t, old.db, "CREATE DATABASE app", "CREATE TABLE app.tree (id INT PRIMARY KEY, up INT, FOREIGN KEY (up) REFERENCES tree (id) ON DELETE CASCADE)")
	from, _ := openBoth(t, old, old.Config)
	conn, err := from.session(testContext(t))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for native, want := range map[string]string{"ON": "", "OFF": "recursive_cascades[app.tree]cascade_defects[app.tree]"} {
		c := &checker{conn: conn}
		c.assessment = assessment{source: from, report: &Report{}, variables: map[string]string{"version": "9.7.4", defects.NativeForeignKeys: native}}
		err := c.cascades(testContext(t))
		got := ""
		for _, f := range c.report.Findings {
			got += f.Name + fmt.Sprint(f.Objects)
		}
		if err != nil || got != want {
			t.Errorf("with %s: %q, %v; want %q", native, got, err, want)
		}
	}
}
