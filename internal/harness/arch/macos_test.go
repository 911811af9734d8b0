package arch

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/testenv"
)

// A type check finds the use of an API that only Linux has, in a fraction of the time of 'make check-macos'.
func TestProgramTypeChecksForMacOS(t *testing.T) {
	testenv.OnlyFull(t)
	files := token.NewFileSet()
	checked := map[string]*types.Package{"unsafe": types.Unsafe}
	for _, p := range macOSPackages(t) {
		if p.ImportPath == "unsafe" {
			continue
		}
		config := types.Config{
			Importer:         packageImporter{renamed: p.ImportMap, checked: checked},
			Sizes:            types.SizesFor("gc", "arm64"),
			IgnoreFuncBodies: !strings.HasPrefix(p.ImportPath, module),
			Error:            func(err error) { t.Error(err) },
		}
		checked[p.ImportPath], _ = config.Check(p.ImportPath, files, p.parse(t, files), nil) // config.Error has reported any errors
	}
	if checked[module+"cmd/phxsql"] == nil {
		t.Error("the program was not checked")
	}
}

// listedPackage is a package in the output of "go list -json".
type listedPackage struct {
	ImportPath string
	Dir        string
	GoFiles    []string
	ImportMap  map[string]string
}

// macOSPackages lists the packages of the program for macOS, each after those that it imports.
func macOSPackages(t *testing.T) []listedPackage {
	t.Helper()
	var stderr bytes.Buffer
	list := exec.CommandContext(t.Context(), "go", "list", "-deps", "-json=ImportPath,Dir,GoFiles,ImportMap", module+"cmd/phxsql")
	list.Env = append(os.Environ(), "GOOS=darwin", "GOARCH=arm64", "CGO_ENABLED=0")
	list.Stderr = &stderr
	out, err := list.Output()
	if err != nil {
		t.Fatalf("list the packages: %v\n%s", err, &stderr)
	}
	var all []listedPackage
	for decoder := json.NewDecoder(bytes.NewReader(out)); decoder.More(); {
		var p listedPackage
		if err := decoder.Decode(&p); err != nil {
			t.Fatal(err)
		}
		all = append(all, p)
	}
	return all
}

func (p listedPackage) parse(t *testing.T, files *token.FileSet) []*ast.File {
	t.Helper()
	var parsed []*ast.File
	for _, name := range p.GoFiles {
		f, err := parser.ParseFile(files, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		parsed = append(parsed, f)
	}
	return parsed
}

// packageImporter resolves the imports of one package.
type packageImporter struct {
	renamed map[string]string // the paths of vendored packages
	checked map[string]*types.Package
}

func (i packageImporter) Import(path string) (*types.Package, error) {
	if p := i.checked[cmp.Or(i.renamed[path], path)]; p != nil {
		return p, nil
	}
	return nil, fmt.Errorf("find package %s: it is not listed", path)
}
