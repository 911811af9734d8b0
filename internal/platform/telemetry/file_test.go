package telemetry

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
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
	for _, file := range slices.Backward(files) {
		b, err := os.ReadFile(file)
		if err != nil || len(b) > 100 {
			t.Errorf("%s has %d bytes, %v", file, len(b), err)
		}
		all += string(b)
	}
	if !strings.HasPrefix(all, "line   20\n") || !strings.HasSuffix(all, "line   69\n") || strings.Count(all, "\n") != 50 {
		t.Errorf("what is left is not the newest, in order: %s", all)
	}
}

func TestFailedRotationKeepsOlderFiles(t *testing.T) {
	path := filepath.Join(t.TempDir(), "actions.log")
	f, err := OpenFile(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	f.limit = 1 // one write per file
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{"a", "b", "-", "-", "-", "-", "c"} {
		now := limit
		if text == "-" { // no file can be opened during this write
			now.Cur = 0
		}
		if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &now); err != nil {
			t.Fatal(err)
		}
		if _, err := fmt.Fprint(f, text); (err != nil) != (text == "-") {
			t.Errorf("write %q: %v", text, err)
		}
	}
	for suffix, want := range map[string]string{"": "c", ".1": "b", ".2": "a"} {
		if b, err := os.ReadFile(path + suffix); string(b) != want {
			t.Errorf("actions.log%s has %q, want %q: %v", suffix, b, want, err)
		}
	}
}
