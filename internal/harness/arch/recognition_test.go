package arch

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// clientTextReaders are the directories whose code examines the statements of clients.
var clientTextReaders = []string{
	"internal/proxy/", "internal/replication/binlogserver/", "internal/cluster/verify/determinism/", "internal/mysql/rowsafety/",
}

// ownRecognition matches code that splits a text into statements, or reads it in a mode of its own choice.
var ownRecognition = regexp.MustCompile(`\.Split\(";"\)|(?:NewLexer|Tokenize|Head|ScriptOf)\(.*sqltext\.Mode\{[^}]*\}[^.]`)

// serverTextReaders are the files there that read what the server has printed, whose mode is fixed.
var serverTextReaders = []string{"internal/proxy/admission/copies_members.go", "internal/cluster/verify/determinism/pinned.go"}

// Statements must be recognized with the session's mode, so that their spelling cannot
// change what the cluster does.
func TestModeOfClientTextIsNotGuessed(t *testing.T) {
	if !ownRecognition.MatchString(`sqltext.Head(text, sqltext.Mode{}, 3)`) {
		t.Fatal("a guessed mode is not detected")
	}
	for _, file := range files(t, ".go") {
		name, _ := filepath.Rel(root, file)
		examined := slices.ContainsFunc(clientTextReaders, func(dir string) bool { return strings.HasPrefix(name, dir) })
		if !examined || strings.HasSuffix(name, "_test.go") || slices.Contains(serverTextReaders, name) {
			continue
		}
		for _, found := range ownRecognition.FindAllString(read(t, file), -1) {
			t.Errorf("%s: %s: use the session's sqltext.Script, or rewrite.ScriptOf with its mode", name, found)
		}
	}
}

// semicolonReaders are the files that look for the end of a statement themselves. The list should only shrink.
var semicolonReaders = []string{
	"internal/sql/fingerprint/fingerprint.go",
	"internal/sql/fingerprint/syntax.go",
	"internal/proxy/admission/computed.go",
	"internal/proxy/admission/shown.go",
	"internal/proxy/admission/systemschema.go",
	"internal/proxy/state/offload.go",
	"internal/proxy/state/transaction.go",
	"internal/proxy/statement/analyze.go",
	"internal/proxy/statement/portable.go",
	"internal/proxy/statement/program.go",
	"internal/proxy/statement/repeat.go",
	"internal/proxy/statement/writes.go",
	"internal/proxy/tap.go",
}

func TestReadersOfClientTextAreListed(t *testing.T) {
	splits := regexp.MustCompile(`";"|';'|rewrite\.Split\(`)
	dirs := append([]string{"internal/sql/fingerprint/"}, clientTextReaders...)
	for _, file := range files(t, ".go") {
		name, _ := filepath.Rel(root, file)
		if strings.HasSuffix(name, "_test.go") || !slices.ContainsFunc(dirs, func(dir string) bool { return strings.HasPrefix(name, dir) }) {
			continue
		}
		switch found, listed := splits.MatchString(read(t, file)), slices.Contains(semicolonReaders, name); {
		case found && !listed:
			t.Errorf("%s looks for the end of a statement: use the session's sqltext.Script", name)
		case listed && !found:
			t.Errorf("remove %s from semicolonReaders", name)
		}
	}
}
