package install

import (
	"strings"
	"testing"
)

func TestMissingLibraryErrorGetsInstallationHint(t *testing.T) {
	const loader = "mysqld: error while loading shared libraries: libaio.so.1: cannot open shared object file: No such file or directory"
	ubuntu := parseSystem("ID=ubuntu\nID_LIKE=debian\n")
	if hint := ubuntu.libraryHint(loader); !strings.Contains(hint, "libaio1t64") {
		t.Errorf("the hint is %q", hint)
	}
	if hint := ubuntu.libraryHint("Illegal instruction"); hint != "" {
		t.Errorf("another error has the hint %q", hint)
	}
}
