package telemetry

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestLogFileIsRotatedAtSizeLimit(t *testing.T) {
	path := filepath.Join(t.TempDir(), "actions.log")
	f, err := OpenFile(path)
	if err != nil {
		t.Fatal(err)
	}
	f.limit = 100
	for i := range 70 { // ten lines per file
		if _, err := fmt.Fprintf(f, "line %4d\n", i); err != nil {
			t.Fatal(err)
		}
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	files, err := filepath.Glob(path + "*")
	if err != nil || len(files) != 1+oldFiles {
		t.Fatalf("%q, %v", files, err)
	}
	var all string
	for i := len(files) - 1; i >= 0; i-- {
		b, err := os.ReadFile(files[i])
		if err != nil || len(b) > 100 {
			t.Errorf("%s has %d bytes, %v", files[i], len(b), err)
		}
		all += string(b)
	}
	if !strings.HasPrefix(all, "line   20\n") || !strings.HasSuffix(all, "line   69\n") || strings.Count(all, "\n") != 50 {
		t.Errorf("what is left is not the newest, in order: %s", all)
	}
}
