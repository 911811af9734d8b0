package scratch

import (
	"path/filepath"
	"runtime"
	"slices"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/defects"
	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/internal/mysql/install/debian"
)

// Each series has exactly the defects that the table lists, and each setting avoids its defect. Only a
// build that this release does not name may have fixed one. Once it is pinned, the entry needs Defect.Fixed.
func TestProbesAgreeWithTable(t *testing.T) {
	testenv.OnlyFull(t)
	for name, engine := range map[string]func(testing.TB) install.Install{
		"default": mysqltest.Engine,
		"8.4":     func(t testing.TB) install.Install { return mysqltest.Series(t, "8.4") },
		"9.6":     func(t testing.TB) install.Install { return mysqltest.Series(t, "9.6") },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			in, dir := engine(t), mysqltest.Dir(t)
			if err := (mysqltest.Template{Engine: in}).Seed(t.Context(), dir); err != nil {
				t.Fatal(err)
			}
			results, err := Probe(t.Context(), in, dir)
			if err != nil || len(results) != len(defects.All()) {
				t.Fatal(results, err)
			}
			for _, r := range results {
				switch want := predicted(r.Defect, in.Version.Release()); {
				case r.Verdict == Fixed && !isPinned(in):
					t.Logf("%s is fixed in %v", r.Name, in.Version)
				case r.Verdict != want:
					t.Errorf("%s is %s on %v, want %s; it answers %q", r.Name, r.Verdict, in.Version, want, r.Answer)
				}
			}
		})
	}
}

func isPinned(in install.Install) bool {
	list, _ := debian.Pinned(runtime.GOARCH) // other architectures have no pinned build
	names := []string{"engine-" + list.Version(debian.MySQL[0]), "engine-" + install.Pinned(in.Version.Series()) + "-conda"}
	return slices.Contains(names, filepath.Base(install.TreeOf(in.Basedir)))
}

func predicted(d defects.Defect, release string) Verdict {
	switch {
	case !d.Affects(release):
		return Absent
	case d.Setting.Option != "":
		return Avoided
	}
	return Present
}

func TestAnswersThatContradictTableAreReported(t *testing.T) {
	d := defects.Defect{Since: "9.6.0", Fixed: "9.7.9", Setting: defects.Setting{Option: "option"}, Probe: defects.Probe{Want: "OK"}}
	for _, c := range []struct {
		release, stock, configured string
		want                       Verdict
	}{
		{"9.7.4", "OK", "OK", Fixed},
		{"9.7.4", "error 1", defects.Crashed, Unexpected},
		{"9.7.4", "OK", "error 1", Unexpected},
		{"9.7.9", "error 1", "error 1", Unexpected},
		{"9.7.9", "OK", "OK", Absent},
	} {
		if got := judge(d, c.release, c.stock, c.configured).Verdict; got != c.want {
			t.Errorf("%+v: %s", c, got)
		}
	}
}
