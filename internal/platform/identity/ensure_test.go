package identity

import (
	"bytes"
	"os"
	"path/filepath"
	"sync"
	"testing"
)

func TestNodesThatShareAFileGetOneSecret(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "secret")
	var seen [8][]byte
	var nodes sync.WaitGroup
	for n := range seen {
		nodes.Go(func() {
			if err := EnsureSecret(path); err != nil {
				t.Error(err)
			}
			seen[n], _ = os.ReadFile(path)
		})
	}
	nodes.Wait()
	for _, text := range seen {
		if len(text) < MinSecret || !bytes.Equal(text, seen[0]) {
			t.Fatalf("the secrets differ: %q", seen)
		}
	}
	if files, _ := os.ReadDir(dir); len(files) != 1 {
		t.Errorf("files: %v", files)
	}
}
