package arch

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"unicode"

	"github.com/phxsql/phxsql/internal/harness/testenv"
)

const root = "../../.."

var (
	mdLink  = regexp.MustCompile(`\]\(([^()\s]+)\)`)
	docName = regexp.MustCompile(`\bdocs/[\w./-]+\.md\b`)
	inCode  = regexp.MustCompile("`[^`]*`")
)

// Every relative link in the documentation points to an existing file and heading.
func TestLinksBetweenPagesResolve(t *testing.T) {
	pages := map[string]map[string]bool{} // anchors by page
	anchorsOf := func(path string) map[string]bool {
		if pages[path] == nil {
			pages[path] = anchors(t, path)
		}
		return pages[path]
	}
	links := 0
	for _, page := range files(t, ".md") {
		for _, line := range prose(t, page) {
			for _, m := range mdLink.FindAllStringSubmatch(inCode.ReplaceAllString(line, ""), -1) {
				if strings.Contains(m[1], "://") {
					continue
				}
				links++
				path, anchor, _ := strings.Cut(m[1], "#")
				to := page
				if path != "" {
					to = filepath.Join(filepath.Dir(page), path)
				}
				if _, err := os.Stat(to); err != nil {
					t.Errorf("%s: no file %s", page, m[1])
				} else if anchor != "" && !anchorsOf(to)[anchor] {
					t.Errorf("%s: no heading %s", page, m[1])
				}
			}
		}
	}
	if links == 0 {
		t.Error("no link was found")
	}
}

// Every documentation page that a comment, message or model refers to exists.
func TestDocumentsMentionedInSourceCodeExist(t *testing.T) {
	testenv.OnlyFull(t)
	named := 0
	for _, file := range files(t, ".go", ".pml", ".toml", ".service") {
		for _, name := range docName.FindAllString(read(t, file), -1) {
			named++
			if _, err := os.Stat(filepath.Join(root, name)); err != nil {
				t.Errorf("%s: no page %s", file, name)
			}
		}
	}
	if named == 0 {
		t.Error("no name was found")
	}
}

// files lists the module's files that have one of the suffixes. It skips hidden directories, which
// hold local output.
func files(t *testing.T, suffixes ...string) []string {
	t.Helper()
	var list []string
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && path != root && (strings.HasPrefix(d.Name(), ".") || d.Name() == "node_modules"):
			return filepath.SkipDir
		case d.IsDir():
			return nil
		}
		for _, e := range suffixes {
			if strings.HasSuffix(path, e) {
				list = append(list, path)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return list
}

func read(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// prose returns the lines of a page that are outside code blocks.
func prose(t *testing.T, page string) []string {
	t.Helper()
	var list []string
	code := false
	for line := range strings.Lines(read(t, page)) {
		if strings.HasPrefix(strings.TrimSpace(line), "```") {
			code = !code
		} else if !code {
			list = append(list, line)
		}
	}
	return list
}

// anchors returns the link anchors that GitHub generates for a page's headings: lower case, without
// punctuation, and with hyphens for spaces.
func anchors(t *testing.T, page string) map[string]bool {
	t.Helper()
	found := map[string]bool{}
	for _, line := range prose(t, page) {
		title := strings.TrimLeft(line, "#")
		if title == line || !strings.HasPrefix(title, " ") {
			continue
		}
		found[strings.Map(func(r rune) rune {
			switch {
			case r == ' ':
				return '-'
			case r == '-' || r == '_' || unicode.IsLetter(r) || unicode.IsDigit(r):
				return unicode.ToLower(r)
			}
			return -1
		}, strings.TrimSpace(title))] = true
	}
	return found
}
