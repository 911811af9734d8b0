package testenv

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// Block is a fenced code block of a page of the manual.
type Block struct {
	Heading  string // the nearest heading above the block, without its number signs
	Language string // the word after the opening fence, such as "sh"
	Text     string // the lines between the fences, without the indentation of the fences
}

// blockOrHeading matches a whole block at once, so a comment in a block is never taken for a heading.
var blockOrHeading = regexp.MustCompile("(?ms)^( *)```([\\w-]*)\n(.*?)^ *```$|^#+ ([^\n]*)")

// Blocks returns the code blocks of a Markdown file, in their order on the page.
func Blocks(t testing.TB, page string) []Block {
	t.Helper()
	content, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	var blocks []Block
	heading := ""
	for _, match := range blockOrHeading.FindAllStringSubmatch(string(content), -1) {
		if match[4] != "" {
			heading = match[4]
			continue
		}
		text := strings.ReplaceAll("\n"+match[3], "\n"+match[1], "\n")
		blocks = append(blocks, Block{Heading: heading, Language: match[2], Text: text[1:]})
	}
	return blocks
}

// BlockWith returns the text of the one code block that contains the given text. It fails the test
// if the page has no such block, or several.
func BlockWith(t testing.TB, page, text string) string {
	t.Helper()
	var found []string
	for _, block := range Blocks(t, page) {
		if strings.Contains(block.Text, text) {
			found = append(found, block.Text)
		}
	}
	if len(found) != 1 {
		t.Fatalf("%s has %d code blocks with %q, want one", page, len(found), text)
	}
	return found[0]
}

// BlocksUnder returns the texts of the code blocks in a language that stand directly under a
// heading, that is, before the next heading of any level. It fails the test if there is none.
func BlocksUnder(t testing.TB, page, heading, language string) []string {
	t.Helper()
	var found []string
	for _, block := range Blocks(t, page) {
		if block.Heading == heading && block.Language == language {
			found = append(found, block.Text)
		}
	}
	if len(found) == 0 {
		t.Fatalf("the section %q of %s has no %s block", heading, page, language)
	}
	return found
}
