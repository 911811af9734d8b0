package readers

import (
	"path/filepath"
	"testing"

	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// tool is a way to run a change data capture tool.
type tool struct {
	name       string
	toolchain  fixture.Toolchain
	sources    []string // directories of testdata; the first has the manifest
	command    string
	recipe     recipe
	account    string // the recipe's user, unless an earlier tool has that name
	firstStart startMode
	firstPort  port
}

// port is a kind of client port.
type port string

const (
	readWrite port = "read-write"
	readOnly  port = "read-only"
)

func (p port) other() port {
	if p == readOnly {
		return readWrite
	}
	return readOnly
}

func (p port) address(n *drill.Node) string {
	if p == readOnly {
		return n.RO
	}
	return n.RW
}

// startMode is where a tool starts for the first time.
type startMode int

const (
	withSnapshot startMode = iota // it then uses GTIDs
	atGTIDs
	atPosition
	atFirstFile // it also reads what a new cluster writes
)

const (
	// These options save processor time.
	java = "java -Xmx512m -Xshare:auto -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Dfile.encoding=UTF-8 -Djava.io.tmpdir=. " +
		"--add-opens=java.base/java.util=ALL-UNNAMED --add-opens=java.base/java.lang=ALL-UNNAMED -cp '.:lib/*' Reader"
	python = "env/bin/python reader.py"
)

// The first tool of each recipe starts at the port that the recipe recommends.
var tools = []tool{
	{"debezium-3.8", fixture.Java, []string{"debezium-3.8", "debezium", "java"}, java, debeziumRecipe, "debezium", withSnapshot, readWrite},
	{"debezium-3.0", fixture.Java, []string{"debezium-3.0", "debezium", "java"}, java, debeziumRecipe, "debezium2", withSnapshot, readWrite},
	{"flink", fixture.Java, []string{"flink", "java"}, java, flinkRecipe, "flink", withSnapshot, readOnly},
	{"canal-gtid", fixture.Java, []string{"canal", "java"}, java, canalRecipe, "canal", atGTIDs, readWrite},
	{"python-position", fixture.Python, []string{"python"}, python, pythonRecipe, "python", atFirstFile, readOnly},
	{"canal-position", fixture.Java, []string{"canal", "java"}, java, canalRecipe, "canal2", atPosition, readOnly},
	{"python-gtid", fixture.Python, []string{"python"}, python, pythonRecipe, "python2", atGTIDs, readWrite},
}

// build returns a new directory with the tool's program, and the files of its recipe.
func (l tool) build(t *testing.T) string {
	var dirs []string
	for _, source := range l.sources {
		dirs = append(dirs, filepath.Join("testdata", source))
	}
	dirs = append(dirs, l.recipe.writeFiles(t))
	return l.toolchain.Build(t, dirs[0], dirs[1:]...)
}
