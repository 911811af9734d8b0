// Package arch holds the tests that enforce the import rules of docs/internals/architecture.md.
package arch

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
)

const module = "github.com/phxsql/phxsql/"

// pkg records what the non-test files of a package use.
type pkg struct {
	imports map[string]bool
	clock   map[string]bool // the identifiers from package time that this package uses
}

// packages returns the module's packages. All tests share the result, and must not modify it.
func packages(t *testing.T) map[string]*pkg {
	t.Helper()
	all, err := parsePackages()
	if err != nil {
		t.Fatalf("read the module: %v", err)
	}
	return all
}

// parsePackages reads the source files directly, so that go test notices a change in any of them and
// does not reuse a cached result.
var parsePackages = sync.OnceValues(func() (map[string]*pkg, error) {
	all := map[string]*pkg{}
	err := filepath.WalkDir(root, func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && (d.Name() == "testdata" || d.Name() == "node_modules" || (strings.HasPrefix(d.Name(), ".") && name != root)) {
			return fs.SkipDir
		}
		if !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") {
			return nil
		}
		f, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		dir, err := filepath.Rel(root, filepath.Dir(name))
		if err != nil {
			return err
		}
		p := all[filepath.ToSlash(dir)]
		if p == nil {
			p = &pkg{imports: map[string]bool{}, clock: map[string]bool{}}
			all[filepath.ToSlash(dir)] = p
		}
		p.read(f)
		return nil
	})
	return all, err
})

func (p *pkg) read(f *ast.File) {
	clock := ""
	for _, i := range f.Imports {
		imported, _ := strconv.Unquote(i.Path.Value)
		p.imports[imported] = true
		if imported == "time" {
			clock = path.Base(imported)
			if i.Name != nil {
				clock = i.Name.Name
			}
		}
	}
	ast.Inspect(f, func(n ast.Node) bool {
		if s, ok := n.(*ast.SelectorExpr); ok {
			if x, ok := s.X.(*ast.Ident); ok && clock != "" && x.Name == clock {
				p.clock[s.Sel.Name] = true
			}
		}
		return true
	})
}

// rule lists the imports that are forbidden for a set of packages.
type rule struct {
	reason   string
	packages []string
	bans     []string // forbidden import paths, or prefixes that end in "/"; this module's paths are relative to its root
	except   []string // exceptions to the rule
}

const (
	capacity   = "internal/cluster/capacity"
	journal    = "internal/replication/journal"
	membership = "internal/cluster/members/membership"
	rebuild    = "internal/cluster/members/rebuild"
)

var (
	decisions = []string{"internal/cluster/failover/decide", "internal/cluster/failover/control"}
	server    = []string{"internal/mysql/mysqld", "internal/mysql/sqladmin", "internal/mysql/applier", "internal/mysql/diagnostics"}
	relays    = []string{"internal/replication/relay", "internal/replication/relay/tail", "internal/replication/relay/source"}
	consensus = []string{"internal/consensus/host", "internal/consensus/transport", "wal"}
)

var rules = []rule{
	{"the public packages are for any program", []string{"paxos", "wal", "vfs"},
		[]string{"internal/", "github.com/go-mysql-org/", "github.com/go-sql-driver/"}, nil},
	{"the core has no I/O, no clock and no goroutines", []string{"paxos"},
		[]string{"os", "net", "net/", "sync", "sync/", "context", "log", "log/", "wal", "vfs"}, nil},
	{"protocol packages know no consensus", []string{"internal/mysql/binlog", "internal/mysql/semisync", "internal/mysql/gtid",
		"internal/replication/entry"}, []string{"paxos", "wal", "internal/consensus/host", "internal/consensus/replica"}, nil},
	{"decisions have no I/O", []string{"internal/cluster/failover/decide"},
		[]string{"os", "os/", "net", "net/", "io", "io/", "sync", "sync/", "context", "log/", "internal/"}, []string{"internal/platform/problem", capacity}},
	{"what a cluster can afford depends only on its members' states", []string{capacity},
		[]string{"os", "os/", "net", "net/", "io", "io/", "sync", "sync/", "context", "log/", "time", "internal/"}, []string{"internal/admin/api"}},
	{"events are values", []string{"internal/admin/events"},
		[]string{"os", "os/", "net", "net/", "io", "io/", "sync", "sync/", "context", "log/", "internal/"},
		[]string{"internal/platform/rowdata", "internal/platform/display"}},
	{"the simulator must own every goroutine and clock", []string{"internal/consensus/replica"},
		[]string{"sync", "sync/", "context", "os", "net", "net/", "internal/"}, nil},
	{"package peers only transports decisions", []string{"internal/cluster/peers"},
		slices.Concat(decisions, server, relays, []string{journal, membership, rebuild, "wal"}), nil},
	{"flow control must not depend on the log or on MySQL", []string{"internal/cluster/failover/flowcontrol"},
		slices.Concat(decisions, server, relays, consensus, []string{journal}), nil},
	{"membership must not depend on MySQL or on the control loop", []string{membership},
		slices.Concat(decisions, server, []string{rebuild, "wal"}), nil},
	{"package rebuild must not depend on decision logic", []string{rebuild},
		slices.Concat(decisions, []string{membership}), nil},
	{"the event log must not depend on event sources", []string{"internal/cluster/insight/eventlog"},
		slices.Concat(decisions, server, []string{membership, rebuild, "wal"}), nil},
	{"the control loop must use its own interfaces", []string{"internal/cluster/failover/control"},
		slices.Concat(server, relays, consensus, []string{"os", "os/", "net", "net/", "internal/proxy", membership, rebuild, journal}), nil},
	{"relay and proxy declare what they need", slices.Concat(relays, []string{journal, "internal/proxy"}),
		slices.Concat(decisions, server, consensus, []string{"internal/agent"}), nil},
	{"the harness is test support, and the layers do not cover the program", []string{"cmd/phxsql"}, []string{"internal/harness/"}, nil},
}

func (r rule) forbids(imp string) bool {
	if slices.Contains(r.except, imp) {
		return false
	}
	for _, b := range r.bans {
		if imp == b || (strings.HasSuffix(b, "/") && strings.HasPrefix(imp, b)) {
			return true
		}
	}
	return false
}

func TestPackagesObeyImportRules(t *testing.T) {
	all := packages(t)
	for _, r := range rules {
		for _, name := range r.packages {
			p, ok := all[name]
			if !ok {
				t.Fatalf("package %s is in the rules but not in the module", name)
			}
			for imp := range p.imports {
				if imp = strings.TrimPrefix(imp, module); r.forbids(imp) {
					t.Errorf("%s imports %s: %s", name, imp, r.reason)
				}
			}
		}
	}
}

// Package agent assembles the components of a node. No component may import it.
func TestOnlyMainImportsAgent(t *testing.T) {
	for name, p := range packages(t) {
		if p.imports[module+"internal/agent"] && name != "cmd/phxsql" {
			t.Errorf("%s imports internal/agent, which puts all parts together", name)
		}
	}
}

// TestFeaturePackagesDoNotImportAPIServer checks that only packages that open an HTTP port import
// package apiserver. Other packages can get the admin API's types and errors from package api.
func TestFeaturePackagesDoNotImportAPIServer(t *testing.T) {
	servers := map[string]bool{"internal/agent": true, "internal/cluster/members/bootstrap": true, "internal/admin/console": true}
	for name, p := range packages(t) {
		if p.imports[module+"internal/admin/apiserver"] && !servers[name] {
			t.Errorf("%s imports internal/admin/apiserver: return the types and errors of package api instead", name)
		}
	}
}

// clockFree lists the packages that receive the time as an argument and never read a clock.
var clockFree = []string{"paxos", "internal/consensus/replica", "internal/cluster/failover/decide"}

// The packages in clockFree may use durations, but must not read the clock, which counts as I/O.
func TestDeterministicPackagesDoNotReadClock(t *testing.T) {
	all := packages(t)
	for _, pkgName := range clockFree {
		for name := range all[pkgName].clock {
			if !durationNames[name] {
				t.Errorf("%s uses time.%s: pass the time as an argument", pkgName, name)
			}
		}
	}
	if !all["internal/agent"].clock["Now"] {
		t.Error("the use of a clock is not detected")
	}
}

// durationNames are the identifiers of package time that do not involve a clock.
var durationNames = map[string]bool{
	"Duration": true, "Nanosecond": true, "Microsecond": true, "Millisecond": true, "Second": true, "Minute": true, "Hour": true,
}

// TestImportRulesDetectForbiddenImports verifies that a rule detects the imports that it forbids.
func TestImportRulesDetectForbiddenImports(t *testing.T) {
	if !rules[1].forbids("net/http") || !rules[1].forbids("os") || rules[1].forbids("slices") {
		t.Fatal("the rule for the core does not distinguish I/O packages from others")
	}
}
