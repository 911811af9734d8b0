package apiserver

import (
	"os"
	"regexp"
	"testing"
)

func TestUnredactedProblemsAreListedInTroubleshootingGuide(t *testing.T) {
	for _, page := range []string{"docs/operate/troubleshooting.md", "docs/zh-CN/troubleshooting.md"} {
		text, err := os.ReadFile("../../../" + page)
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range publicProblems {
			if !regexp.MustCompile("(?m)^\\| [^|]*`" + name + "`").Match(text) {
				t.Errorf("%s has no row in %s", name, page)
			}
		}
	}
}
