package libraries

import (
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// Tests run only the English recipes, so the Chinese ones must have the same code. Only diagrams are translated.
func TestChineseRecipesHaveTheSameCode(t *testing.T) {
	pages, err := filepath.Glob(filepath.Join(recipePages, "*.md"))
	fixture.NoError(t, err)
	if len(pages) == 0 {
		t.Fatalf("%s has no pages", recipePages)
	}
	for _, page := range pages {
		t.Run(filepath.Base(page), func(t *testing.T) {
			chinese := filepath.Join(recipePages, "../zh-CN", filepath.Base(page))
			if d := cmp.Diff(codeOf(t, page), codeOf(t, chinese)); d != "" {
				t.Errorf("the code blocks differ (-English +Chinese):\n%s", d)
			}
		})
	}
}

func codeOf(t *testing.T, page string) (code []string) {
	for _, block := range testenv.Blocks(t, page) {
		if block.Language != "mermaid" {
			code = append(code, block.Language+"\n"+block.Text)
		}
	}
	return code
}
