package access

import (
	"os"
	"path/filepath"
	"testing"
)

func TestClustersWithTheSameHostNameKeepTheirFiles(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	clusters := []string{"first", "second", "third"}
	for _, cluster := range clusters {
		path, _, err := Locate(cluster, "db1")
		if err == nil {
			err = File{Cluster: cluster, Token: "token of " + cluster}.Save(path)
		}
		if err != nil {
			t.Fatal(err)
		}
		if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
			t.Fatalf("%s: %v, %v", path, info, err)
		}
	}
	for _, cluster := range clusters {
		if _, f, err := Locate(cluster, "other"); err != nil || f.Token != "token of "+cluster {
			t.Errorf("cluster %s has the token %q (%v)", cluster, f.Token, err)
		}
	}
}

func TestAccessFileIsRecognizedUnderAnyName(t *testing.T) {
	const of110 = `{"cluster": "c", "addresses": ["db1:3309"], "token_id": "i", "token": "t"}`
	for text, want := range map[string]bool{of110: true, "\ufeff\r\n" + of110: true, "[node]\n": false, "": false} {
		path := filepath.Join(t.TempDir(), "db1.access.txt")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := Load(path)
		if got := IsFile(path); got != want || (err == nil) != want {
			t.Errorf("%q: recognized: %v; loaded: %v", text, got, err)
		}
	}
}
