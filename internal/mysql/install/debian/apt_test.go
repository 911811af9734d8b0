package debian

import (
	"strings"
	"testing"
)

func TestParseURIs(t *testing.T) {
	const entry = "'http://mirror.example/debian/pool/main/z/zlib1g_1.3%2b1_arm64.deb' zlib1g_1%3a1.3+1_arm64.deb 92 "
	want := Package{"zlib1g", "1:1.3+1", "arm64", "pool/main/z/zlib1g_1.3+1_arm64.deb", 92, strings.Repeat("a", 64)}
	if got, err := parseURIs("Reading package lists...\n" + entry + "SHA256:" + want.SHA256 + "\n"); err != nil || got[0] != want {
		t.Errorf("%v, %v", got, err)
	}
	for _, text := range []string{"E: nothing", entry, entry + "MD5Sum:ab"} {
		if got, err := parseURIs(text); err == nil {
			t.Errorf("%q is read as %v", text, got)
		}
	}
}
