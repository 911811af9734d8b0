package arch

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// layerRow matches a row of the table of groups in docs/internals/architecture.md.
var layerRow = regexp.MustCompile("(?m)^\\| (\\d) \\| `internal/(\\w+)` \\|")

// layers maps each directory of internal/ to its layer.
type layers map[string]int

func documentedLayers(t *testing.T) layers {
	l := layers{}
	for _, m := range layerRow.FindAllStringSubmatch(read(t, root+"/docs/internals/architecture.md"), -1) {
		l[m[2]], _ = strconv.Atoi(m[1])
	}
	return l
}

// group returns the directory of internal/ that holds a package, or "" for any other package.
func group(pkg string) string {
	rest, ok := strings.CutPrefix(strings.TrimPrefix(pkg, module), "internal/")
	if !ok {
		return ""
	}
	name, _, _ := strings.Cut(rest, "/")
	return name
}

func (l layers) check(importer, imported string) error {
	from, to := group(importer), group(imported)
	if from == "" || to == "" || from == to || l[to] < l[from] {
		return nil
	}
	return fmt.Errorf("%s (layer %d) imports %s (layer %d): a group imports only itself and lower layers", importer, l[from], imported, l[to])
}

func TestPackagesDoNotImportHigherLayers(t *testing.T) {
	l, exists := documentedLayers(t), map[string]bool{}
	for name, p := range packages(t) {
		g := group(name)
		exists[g] = true
		if g != "" && l[g] == 0 {
			t.Errorf("%s is in none of the groups of docs/internals/architecture.md", name)
			continue
		}
		for imported := range p.imports {
			if err := l.check(name, imported); err != nil {
				t.Error(err)
			}
		}
	}
	for g := range l {
		if !exists[g] {
			t.Errorf("docs/internals/architecture.md describes internal/%s, which does not exist", g)
		}
	}
}

func TestLayerViolationsAreFound(t *testing.T) {
	l := documentedLayers(t)
	for imported, allowed := range map[string]bool{
		"internal/platform/hint": true, "internal/mysql/gtid": true, "paxos": true,
		"internal/consensus/host": false, "internal/proxy": false, "internal/harness/testenv": false,
	} {
		if err := l.check("internal/mysql/binlog", module+imported); (err == nil) != allowed {
			t.Errorf("import of %s: %v", imported, err)
		}
	}
}
