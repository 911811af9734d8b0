package host

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/platform/datadir"
)

var (
	// nodePackages matches the packages below internal that can be given the data directory.
	nodePackages = regexp.MustCompile(`^(agent|admin/config|cluster|migration|recovery|platform/(datadir|identity|resolver))\b`)
	// otherDirectories matches those of them whose directory is another one.
	otherDirectories = regexp.MustCompile(`^(cluster/(members/deploy|insight/activity|failover/health)|recovery/archive)\b`)
	// joinedName matches a literal or an identifier that is joined to what may be the data directory.
	joinedName = regexp.MustCompile(`filepath\.Join\((?:dir|[\w.]+\.(?:dir|Dir|DataDir|dataDir\(\))|cmp\.Or\(.*?[dD]ataDir[()]+), (?:"([^"]+)"|([\w.]+))[,)]`)
	// stringConstant matches the declaration of a constant.
	stringConstant = regexp.MustCompile(`(?m)^(?:const |\t)(\w+) += "([^"]+)"`)
)

var (
	// notNodeFiles lists the names in other directories, and those that package datadir deletes.
	notNodeFiles = strings.Fields("data tls cluster.secret log .log.spare .former")
	// unseenNodeFiles lists the names that are computed, or that only earlier releases use.
	unseenNodeFiles = strings.Fields("clients.log slow.log access.log mysqld.next.log node.key.new passwords passwords.d tokens.json")
)

// namesInSource returns the names that the source code uses in a data directory, each with one of its packages.
func namesInSource(t *testing.T) map[string]string {
	const internal = "../../../.."
	sources := map[string]string{}
	for _, file := range filesIn(t, internal) {
		if path.Ext(file) == ".go" && !strings.HasSuffix(file, "_test.go") && nodePackages.MatchString(file) && !otherDirectories.MatchString(file) {
			text, err := fs.ReadFile(os.DirFS(internal), file)
			must(t, err)
			sources[path.Dir(file)] += string(text)
		}
	}
	names := map[string]string{}
	for pkg, text := range sources {
		constants := map[string]string{"datadir.JoinFileName": datadir.JoinFileName}
		for _, m := range stringConstant.FindAllStringSubmatch(text, -1) {
			constants[m[1]] = m[2]
		}
		for _, m := range joinedName.FindAllStringSubmatch(text, -1) {
			if name := m[1] + constants[m[2]]; name != "" {
				names[name] = pkg
			}
		}
	}
	return names
}

func TestNodeFilesMatchSource(t *testing.T) {
	names := namesInSource(t)
	for name, pkg := range names {
		if !slices.Contains(nodeFiles, name) && !slices.Contains(notNodeFiles, name) {
			t.Errorf("%s uses %q: add it to nodeFiles, or to notNodeFiles if it is not in the data directory", pkg, name)
		}
	}
	for _, pattern := range nodeFiles {
		name, _, _ := strings.Cut(pattern, ".[0-9]") // a rotated file
		if names[name] == "" && !slices.Contains(unseenNodeFiles, name) {
			t.Errorf("no package uses %q: if a release did, add it to unseenNodeFiles", name)
		}
	}
	if last := nodeFiles[len(nodeFiles)-1]; last != "node.json" {
		t.Errorf("%s is deleted last: an interrupted deletion could not be repeated without node.json", last)
	}
}
