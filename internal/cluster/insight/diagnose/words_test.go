package diagnose

import (
	"flag"
	"go/scanner"
	"go/token"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/admin/remedy"
	"github.com/phxsql/phxsql/internal/platform/problem"
)

var update = flag.Bool("update", false, "add the words of new messages to words.txt")

// vocabularyWord matches what may be in the vocabulary. It has no digits, so it never admits a number.
var vocabularyWord = regexp.MustCompile(`^(--)?[a-z]+(([-_./][a-z]+)*|'[a-z]+)$`)

// A word that is missing from the vocabulary would become "?" in bug reports. With -update, this test adds
// the words of the program's messages to words.txt.
func TestVocabulary(t *testing.T) {
	for word := range vocabulary() {
		if !vocabularyWord.MatchString(word) {
			t.Errorf("%q is not a word", word)
		}
	}
	missing := missingWords(t)
	if *update {
		words := slices.AppendSeq(missing, maps.Keys(vocabulary()))
		slices.Sort(words)
		if err := os.WriteFile("words.txt", []byte(strings.Join(words, "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if len(missing) > 0 {
		t.Errorf("words.txt lacks %q; run 'go test ./internal/cluster/insight/diagnose -run Vocabulary -update'", missing)
	}
}

func missingWords(t *testing.T) []string {
	messages := slices.Concat(programMessages(t), config.SharedKeys())
	for _, name := range problem.Names() {
		messages = append(messages, remedy.Of(name, remedy.English))
	}
	for n := range 134 {
		messages = append(messages, strings.TrimRight(syscall.Errno(n).Error()+" "+syscall.Signal(n).String(), " 0123456789"))
	}
	words := map[string]bool{}
	for word := range strings.FieldsSeq(strings.ToLower(strings.Join(messages, " "))) {
		if word = strings.Trim(word, "()[],;:.'"); vocabularyWord.MatchString(word) && !vocabulary()[word] {
			words[word] = true
		}
	}
	return slices.Sorted(maps.Keys(words))
}

// programMessages returns the string literals of a node's code that are lowercase phrases.
func programMessages(t *testing.T) (messages []string) {
	phrase := regexp.MustCompile(`^[^\n]*\b[a-z]+ [a-z]+\b[^\n]*$`)
	skipped := regexp.MustCompile(`^(\.\w.*|bin|cmd|harness|lab|samples|site|test|testdata|tools|vendor|web)$`)
	err := filepath.WalkDir("../../../..", func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() && skipped.MatchString(d.Name()) {
			return fs.SkipDir
		}
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		source, err := os.ReadFile(path)
		var s scanner.Scanner
		s.Init(token.NewFileSet().AddFile(path, -1, len(source)), source, nil, 0)
		for _, kind, literal := s.Scan(); kind != token.EOF; _, kind, literal = s.Scan() {
			if text, _ := strconv.Unquote(literal); kind == token.STRING && phrase.MatchString(text) {
				messages = append(messages, text)
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return messages
}
