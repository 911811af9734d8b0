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

// Statements must be recognized in one place and with the session's mode, so that their spelling cannot
// change what the cluster does.
func TestOnlyRewriteSplitsClientText(t *testing.T) {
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
