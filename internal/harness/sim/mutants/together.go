package mutants

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path"
	"path/filepath"
)

// activeEnv is the environment variable that selects the active mutant in a binary that contains
// several.
const activeEnv = "PHXSIM_MUTANT"

// switchSource is the template of a source file that Together adds to each patched package.
const switchSource = `package %s

import "os"

var activeMutant = os.Getenv(%q)

func isActive(name string) bool { return name == activeMutant }
`

// Env returns the environment variable that activates the mutant in a binary of Together.
func (m Mutant) Env() string { return activeEnv + "=" + m.Name }

// Together builds one binary of a main package that contains several mutants. Each mutant is inactive
// unless Mutant.Env selects it for a run. The fields Old and New of each mutant must be whole
// statements, because they become the two branches of an if-else.
func Together(ctx context.Context, root, dir, main string, list []Mutant) (program string, err error) {
	sources := map[string][]byte{}
	for _, m := range list {
		if _, err := m.Source(root); err != nil {
			return "", err
		}
		src := sources[m.File]
		if src == nil {
			if src, err = os.ReadFile(filepath.Join(root, m.File)); err != nil {
				return "", fmt.Errorf("read source of mutant %s: %w", m.Name, err)
			}
		}
		both := fmt.Sprintf("if isActive(%q) {\n%s\n} else {\n%s\n}\n", m.Name, m.New, m.Old)
		sources[m.File] = bytes.Replace(src, []byte(m.Old), []byte(both), 1)
		pkg := path.Dir(m.File)
		sources[pkg+"/planted.go"] = fmt.Appendf(nil, switchSource, path.Base(pkg), activeEnv)
	}
	overlay, err := writeOverlay(root, dir, "together", sources)
	if err != nil {
		return "", err
	}
	return build(ctx, root, dir, "together", overlay, main)
}
