package config

import (
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
)

func TestRemovedKeysAreIgnoredAndNamed(t *testing.T) {
	base, err := SetKeys(Sample, Values{"node.id": "1"})
	if err != nil {
		t.Fatal(err)
	}
	want, wantErr := Parse([]byte(base))
	for key := range removedKeys {
		if slices.Contains(allKeys(), key) {
			t.Errorf("%s is still a key", key)
		}
		text, err := SetKeys(base, Values{key: `"1GiB"`})
		if err != nil {
			t.Fatal(err)
		}
		path := filepath.Join(t.TempDir(), "node.toml")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		environ := []string{envPrefix + strings.ToUpper(strings.ReplaceAll(key, ".", "_")) + "=1GiB"}
		if got, err := parse(Default(), []byte(text), environ); !reflect.DeepEqual(got, want) || !reflect.DeepEqual(err, wantErr) {
			t.Errorf("%s changes the configuration: %v", key, err)
		}
		for _, warnings := range []Faults{Removed(path, nil), Removed("", environ)} {
			if len(warnings) != 1 || warnings[0].Key != key {
				t.Errorf("the warnings for %s are %v", key, warnings)
			}
		}
		if why, _ := WhyNotShared(key); IsShared(key) || !strings.Contains(why, "was removed") {
			t.Errorf("%s can be set cluster-wide, or is refused because it %s", key, why)
		}
	}
}
