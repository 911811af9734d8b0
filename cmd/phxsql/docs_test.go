package main

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"
)

const (
	repository  = "../../"
	chineseDocs = "docs/zh-CN"
)

// notCommands lists phrases in the manual that begin with "phxsql" but are not commands.
// TestDocumentedCommandsAreValid skips them.
var notCommands = []string{"phxsql alias ", "phxsql cluster secret ", "phxsql node "}

func TestDocumentedCommandsAreValid(t *testing.T) {
	checked := 0
	for _, page := range manualPages(t) {
		for _, s := range snippets(readPage(t, page)) {
			if slices.ContainsFunc(notCommands, func(p string) bool { return strings.HasPrefix(s.text, p) }) {
				continue
			}
			for _, args := range invocations(s.text) {
				checked++
				if err := checkInvocation(args, s.inBlock); err != nil {
					t.Errorf("%s: %s: %v", page, s.text, err)
				}
			}
		}
	}
	if checked == 0 {
		t.Error("no command was found")
	}
}

// The commands that messages and help texts quote are valid, and use no alias.
func TestQuotedCommandsAreValid(t *testing.T) {
	for _, dir := range []string{"cmd", "internal"} {
		err := fs.WalkDir(os.DirFS(repository), dir, func(name string, _ fs.DirEntry, err error) error {
			if err != nil || path.Ext(name) != ".go" || strings.HasSuffix(name, "_test.go") {
				return err
			}
			for _, quoted := range commandInMessage.FindAllStringSubmatch(readPage(t, name), -1) {
				if err := checkInvocation(invocations(quoted[1])[0], false); err != nil {
					t.Errorf("%s: %s: %v", name, quoted[1], err)
				}
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}

// commandInMessage matches a quoted command in Go source, unless a part of it is computed.
var commandInMessage = regexp.MustCompile(`'(phxsql [^'"%\n]+)'`)

func TestTranslationsHaveTheSameCommands(t *testing.T) {
	pages := manualPages(t)
	originals := map[string]string{"README.zh-CN.md": "README.md"}
	for _, page := range pages {
		if path.Dir(page) != chineseDocs {
			continue
		}
		english := slices.DeleteFunc(slices.Clone(pages), func(p string) bool {
			return !isUserPage(p) || path.Base(p) != path.Base(page)
		})
		if len(english) != 1 {
			t.Errorf("%s: want one English page of this name, found %v", page, english)
			continue
		}
		originals[page] = english[0]
	}
	for page, original := range originals {
		if d := cmp.Diff(blockCommands(readPage(t, original)), blockCommands(readPage(t, page))); d != "" {
			t.Errorf("commands differ (-%s +%s):\n%s", original, page, d)
		}
		if d := cmp.Diff(outline(readPage(t, original)), outline(readPage(t, page))); d != "" {
			t.Errorf("headings or table rows differ (-%s +%s):\n%s", original, page, d)
		}
	}
}

var headingOrRow = regexp.MustCompile(`(?m)^(#+ |\|)`)

// outline returns the markers of a page's headings and table rows, in order.
func outline(page string) []string {
	return headingOrRow.FindAllString(codeBlock.ReplaceAllString(page, ""), -1)
}

// The index links to every English page for users. The internals have an index of their own.
func TestIndexListsEveryPage(t *testing.T) {
	index := readPage(t, "docs/README.md")
	for _, page := range manualPages(t) {
		name := strings.TrimPrefix(page, "docs/")
		if !isUserPage(page) || name == "README.md" {
			continue
		}
		if !strings.Contains(index, "]("+name+")") {
			t.Errorf("docs/README.md has no link to %s", name)
		}
	}
}

func TestDocsCheckDetectsInvalidCommands(t *testing.T) {
	for page, wantErrors := range map[string]int{
		"`phxsql stauts`":                                                1,
		"`phxsql member\ndelete NAME`":                                   1,
		"`phxsql status [--colour]`":                                     1,
		"`phxsql status -x`":                                             1,
		"`phxsql pause --for soon`":                                      1,
		"`phxsql why [--limit N]`, `phxsql join --replace`":              0,
		"`phxsql why --last 1`, `phxsql audit now`, `phxsql rules list`": 3,
		"`phxsql COMMAND --help`, `phxsql member remove <name>`":         0,
		"```sh\nphxsql member remove\n```":                               1,
		"```sh\nphxsql switchover --to\n```":                             1,
		"```sh\nphxsql restore --latest \\\n  --form x\n```":             1,
		"```sh\ncat x | sudo -u phxsql ./bin/phxsql setup --nope\n```":   1,
		"```sh\nphxsql status -o json > f 2>&1 # phxsql nope\n```":       0,
		"```sh\nphxsql engine exec -- mysql -h db1\n```":                 0,
		"```sh\nsudo systemctl stop phxsql --now\nchown phxsql dir\n```": 0,
		"```text\n$ phxsql nope\nphxsql 1.2.3\n```":                      1,
	} {
		var errs []error
		for _, s := range snippets(page) {
			for _, args := range invocations(s.text) {
				if err := checkInvocation(args, s.inBlock); err != nil {
					errs = append(errs, err)
				}
			}
		}
		if len(errs) != wantErrors {
			t.Errorf("%q: got %v, want %d errors", page, errs, wantErrors)
		}
	}
}

// manualPages lists the READMEs and the pages under docs, relative to the repository.
func manualPages(t *testing.T) []string {
	t.Helper()
	pages := []string{"README.md", "README.zh-CN.md"}
	err := fs.WalkDir(os.DirFS(repository), "docs", func(name string, _ fs.DirEntry, err error) error {
		if path.Ext(name) == ".md" {
			pages = append(pages, name)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return pages
}

// isUserPage reports whether a page belongs to the English manual for users.
func isUserPage(page string) bool {
	return strings.HasPrefix(page, "docs/") && !slices.Contains([]string{chineseDocs, "docs/internals"}, path.Dir(page))
}

func readPage(t *testing.T, page string) string {
	t.Helper()
	b, err := os.ReadFile(repository + page)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// snippet is text in the manual that may contain a command: a line of a code block, or inline code.
type snippet struct {
	text    string
	inBlock bool
}

var (
	codeBlock  = regexp.MustCompile("(?ms)^ *```(\\w*)\n(.*?)^ *```$")
	inlineCode = regexp.MustCompile("`([^`]+)`")
	// shellToken matches a comment, a redirection with its target, an operator, or a word.
	shellToken  = regexp.MustCompile(`#.*|\d?[<>]+&? *[^\s|;&]+|[|;&()]+|(?:'[^']*'|"[^"]*"|[^\s|;&()<>])+`)
	redirection = regexp.MustCompile(`^\d?[<>]`)
	angleName   = regexp.MustCompile(`<[\w-]+>`)
	placeholder = regexp.MustCompile(`^[A-Z]+\b|\.\.\.|…|\$`)
	program     = regexp.MustCompile(`^(\./|\S*bin/)?phxsql$`)
	// wrapper matches the first word of a command that runs another command.
	wrapper = regexp.MustCompile(`^(\w+=.*|sudo|runuser|ssh|podman|docker|watch|time)$`)
)

// snippets extracts possible commands from a page: every line of a shell block, the lines that
// begin with a "$" prompt in other code blocks, and all inline code.
func snippets(page string) []snippet {
	var list []snippet
	for _, block := range codeBlock.FindAllStringSubmatch(page, -1) {
		for line := range strings.Lines(strings.ReplaceAll(block[2], "\\\n", " ")) {
			text, prompt := strings.CutPrefix(strings.TrimSpace(line), "$ ")
			if prompt || block[1] == "sh" || block[1] == "bash" {
				list = append(list, snippet{text, true})
			}
		}
	}
	for _, span := range inlineCode.FindAllStringSubmatch(codeBlock.ReplaceAllString(page, ""), -1) {
		list = append(list, snippet{strings.Join(strings.Fields(span[1]), " "), false})
	}
	return list
}

// tokens splits a shell line and drops its comment.
func tokens(line string) []string {
	return slices.DeleteFunc(shellToken.FindAllString(line, -1), func(token string) bool { return token[0] == '#' })
}

// blockCommands returns the command lines of a page's code blocks, without comments.
func blockCommands(page string) []string {
	var list []string
	for _, s := range snippets(page) {
		if line := strings.Join(tokens(s.text), " "); s.inBlock && line != "" {
			list = append(list, line)
		}
	}
	return list
}

// invocations returns the arguments of each phxsql command in a shell line. Quotes, and the
// brackets around optional arguments, are removed.
func invocations(line string) [][]string {
	var list [][]string
	var words []string
	for _, token := range append(tokens(angleName.ReplaceAllString(line, "NAME")), ";") {
		switch {
		case redirection.MatchString(token):
		case strings.Trim(token, "|;&()") != "":
			words = append(words, strings.Trim(token, `[]'"`))
		default:
			if at := programIndex(words); at >= 0 {
				list = append(list, words[at+1:])
			}
			words = nil
		}
	}
	return list
}

// programIndex returns the position of the phxsql program among the words of a shell command, or -1
// if the command does not run phxsql. For example, "phxsql" is not the program in "sudo -u phxsql
// ls" or "systemctl stop phxsql".
func programIndex(words []string) int {
	for i, word := range words {
		if program.MatchString(word) && (i == 0 || !slices.Contains([]string{"-u", "--name", "exec"}, words[i-1])) {
			return i
		}
		if !wrapper.MatchString(words[0]) || slices.Contains([]string{"systemctl", "journalctl", "install", "chown"}, word) {
			break
		}
	}
	return -1
}

// checkInvocation parses a command line without running the command. Pass complete=false for a
// command that is quoted in prose. Such a command may omit its arguments and the value of its last
// flag.
func checkInvocation(args []string, complete bool) error {
	root := newRoot(stdio{})
	root.InitDefaultHelpCmd()
	root.InitDefaultCompletionCmd(args...)
	cmd, rest, err := root.Find(args)
	if err != nil {
		return err
	}
	if isAlias(cmd, args) {
		return fmt.Errorf("an alias is used for: %s", cmd.Short)
	}
	operands, err := checkFlags(cmd, rest, complete)
	switch {
	case err != nil:
		return err
	case cmd.HasAvailableSubCommands() && len(operands) > 0 && !placeholder.MatchString(operands[0]):
		return cmd.ValidateArgs(operands)
	case !complete || cmd.Flags().Changed("help") || slices.ContainsFunc(operands, placeholder.MatchString):
		return nil
	}
	return cmd.ValidateArgs(operands)
}

// isAlias reports whether args reach cmd by another name than the one in its help.
func isAlias(cmd *cobra.Command, args []string) bool {
	path := strings.Fields(cmd.CommandPath())[1:]
	if cmd.Hidden {
		return !slices.Contains([]string{"man", "completion"}, path[0])
	}
	return slices.ContainsFunc(path, func(name string) bool { return !slices.Contains(args, name) })
}

// checkFlags parses the flags of a command line, and skips flag values that are placeholders. It
// returns the arguments that are not flags.
func checkFlags(cmd *cobra.Command, args []string, complete bool) (operands []string, err error) {
	cmd.InitDefaultHelpFlag() // also merges the inherited flags
	cmd.InitDefaultVersionFlag()
	for i := 0; i < len(args); i++ {
		if args[i] == "--" {
			return append(operands, args[i+1:]...), nil
		}
		if args[i] == "-" || !strings.HasPrefix(args[i], "-") {
			operands = append(operands, args[i])
			continue
		}
		name, value, hasValue := strings.Cut(args[i], "=")
		flag := cmd.Flags().Lookup(strings.TrimPrefix(name, "--"))
		if len(name) == 2 {
			flag = cmd.Flags().ShorthandLookup(name[1:])
		}
		switch {
		case flag == nil:
			return nil, fmt.Errorf("%s has no flag %s", cmd.CommandPath(), name)
		case hasValue:
		case flag.NoOptDefVal != "":
			value = flag.NoOptDefVal
		case i+1 < len(args) && !strings.HasPrefix(args[i+1], "--"):
			i++
			value = args[i]
		case complete:
			return nil, fmt.Errorf("%s needs a value", name)
		default:
			continue
		}
		if !placeholder.MatchString(value) {
			if err := cmd.Flags().Set(flag.Name, value); err != nil {
				return nil, err
			}
		}
	}
	return operands, nil
}
