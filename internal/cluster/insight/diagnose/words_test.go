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
)

var update = flag.Bool("update", false, "add the words of new messages to words.txt")

// vocabularyWord matches what may be in the vocabulary. It has no digits, so it never admits a number.
var vocabularyWord = regexp.MustCompile(`^(--)?[a-z]+(([-_./][a-z]+)*|'[a-z]+)$`)

// With -update, this test adds the words of the program's messages to words.txt.
func TestVocabulary(t *testing.T) {
	if *update {
		updateVocabulary(t)
		return
	}
	for word := range vocabulary() {
		if !vocabularyWord.MatchString(word) {
			t.Errorf("%q is not a word", word)
		}
	}
}

func updateVocabulary(t *testing.T) {
	messages := slices.Concat(programMessages(t), config.SharedKeys())
	for n := range 134 {
		messages = append(messages, strings.TrimRight(syscall.Errno(n).Error()+" "+syscall.Signal(n).String(), " 0123456789"))
	}
	words := maps.Clone(vocabulary())
	for word := range strings.FieldsSeq(strings.ToLower(strings.Join(messages, " "))) {
		if word = strings.Trim(word, "()[],;:.'"); vocabularyWord.MatchString(word) {
			words[word] = true
		}
	}
	var out strings.Builder
	width := 0
	for _, word := range slices.Sorted(maps.Keys(words)) {
		if width+len(word) >= 100 {
			out.WriteString("\n")
			width = 0
		} else if width > 0 {
			out.WriteString(" ")
		}
		out.WriteString(word)
		width += len(word) + 1
	}
	if err := os.WriteFile("words.txt", []byte(out.String()+"\n"), 0o644); err != nil {
		t.Fatal(err)
	}
}

// programMessages returns the string literals of a node's code that are lowercase phrases.
func programMessages(t *testing.T) (messages []string) {
	phrase := regexp.MustCompile(`^[^\n]*\b[a-z]+ [a-z]+\b[^\n]*$`)
	err := filepath.WalkDir("../../../..", func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() && slices.Contains(strings.Fields(".git bin cmd harness lab samples test testdata tools web"), d.Name()) {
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
