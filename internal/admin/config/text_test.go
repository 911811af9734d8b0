package config

import (
	"encoding/binary"
	"strings"
	"testing"
	"unicode/utf16"
)

// Configuration files come from various editors, documents and operating systems. Each encoding or
// notation must be either accepted, or rejected with its position or a hint.
func TestConfigFileEncodingsAndSyntaxHints(t *testing.T) {
	const file = "[node]\nid = 3\nname = \"db3\"\n"
	wide := func(mark string, order binary.AppendByteOrder) string {
		b := []byte(mark)
		for _, u := range utf16.Encode([]rune(file)) {
			b = order.AppendUint16(b, u)
		}
		return string(b)
	}
	for name, text := range map[string]string{
		"Windows": strings.ReplaceAll(file, "\n", "\r\n"), "an old Mac": strings.ReplaceAll(file, "\n", "\r"),
		"a byte-order mark": "\ufeff" + file, "UTF-16": wide("\xff\xfe", binary.LittleEndian), "UTF-16, the other way": wide("\xfe\xff", binary.BigEndian),
		"a level in capitals": file + "[logging]\nlevel = \"INFO\"\n", "a unit in small letters": file + "[log]\nkeep = \"64 mib\"\n",
	} {
		if c, err := Parse([]byte(text)); err != nil || c.Node.ID != 3 || c.Node.Name != "db3" {
			t.Errorf("%s: %+v, %v", name, c.Node, err)
		}
	}
	for text, want := range map[string]string{
		"[node]\nid = 1\nname = “db1”":    "3 | name = “db1”\n                 ^",
		"[node]\nid =\u00a01":             `found '\u00a0'`,
		"node:\n  id: 1\n":                "line 1",
		"[node]\nid = 1\nid = 2\n":        "already been defined",
		"[node]\nID = 1\n":                `write "node.id"`,
		"[node]\nid = \"1\"\n":            "write 1 without quotes",
		"[node]\nid = 1\n[listen]\nrw=1":  `write ":1"`,
		"[node]\nid = 1\n[log]\nkeep='1'": "with a unit",
		// Notations of other programs.
		"[node]\nid = 1\n[log]\nkeep='128M'":       `write "128MiB"`,
		"[node]\nid = 1\n[log]\nkeep='1,5 GiB'":    `write "1536MiB"`,
		"[node]\nid = 1\n[consensus]\nlease='1 s'": `write "1s"`,
		"[node]\nid = 1\n[backup]\nkeep='7d'":      `write "168h"`,
		"[node]\nid = 1\ndata_dir = \"~/phxsql\"":  "use the full path",
	} {
		if _, err := Parse([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}

func TestSecretGivenAsConfigurationIsNotQuoted(t *testing.T) {
	for _, text := range []string{"c2VjcmV0private+x=\n", "c2VjcmV0private=\n", "# public key: age1\nAGE-SECRET-KEY-private\n"} {
		if _, err := Parse([]byte(text)); err == nil || strings.Contains(err.Error(), "private") {
			t.Errorf("%q: %v", text, err)
		}
	}
}

func FuzzSyntaxErrorsDoNotPanic(f *testing.F) {
	for _, seed := range []string{`"\`, `a = """\`, "a = '\t", "[a\n", "\xff\xfe\x00"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(_ *testing.T, data []byte) { _, _ = decodeTOML(append([]byte("[node]\n"), data...)) })
}
