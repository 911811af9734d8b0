package main

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/apiserver"
	"github.com/phxsql/phxsql/internal/harness/testenv"
)

// The fake node lacks the route api.GetDiagnostics.
func TestDiagnoseNamesWhatIsMissing(t *testing.T) {
	testenv.NeedsPrograms(t, "tar", "gzip")
	st := healthy()
	st.Members[1].AdminAddr = "127.0.0.1:0" // nothing can listen there
	why := apiserver.Handle(api.GetWhy, func(context.Context, api.WhyQuery) (api.WhyResult, error) { return api.WhyResult{}, nil })
	cfg, file := node(t, &fakeNode{status: st}, why), filepath.Join(t.TempDir(), "report.tar.gz")
	t.Setenv("PHXSQL_NODE_DATA_DIR", t.TempDir())
	args := []string{"diagnose", "--config", cfg, "--file", file, "--log", os.DevNull}
	code, out, errOut := phxsql(t, "", args...)
	if code != exitUnhealthy {
		t.Fatalf("exit %d: %s%s", code, out, errOut)
	}
	archive, err := exec.Command("tar", "-xzOf", file, "phxsql-diagnose/summary.json", "phxsql-diagnose/member-1/node.log").Output()
	if err != nil || !strings.Contains(string(archive), "lease lost  epoch=4") {
		t.Fatalf("%v: %s", err, archive)
	}
	for _, want := range []string{"no profiles, configuration or log of mysqld", "unreachable: query 127.0.0.1:0", "no other member knows its admin address"} {
		if !strings.Contains(out, want) || !strings.Contains(string(archive), want) {
			t.Errorf("%q is not in both the output and the archive:\n%s\n%s", want, out, archive)
		}
	}
	if code, _, errOut := phxsql(t, "", args...); code != exitUsage || !strings.Contains(errOut, "already exists") {
		t.Errorf("a second run: exit %d: %s", code, errOut)
	}
}
