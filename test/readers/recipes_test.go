package readers

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// recipe is a page of the manual from which the suite takes a tool's account and configuration. test/gate names each
// of these pages as an input.
type recipe struct {
	page  string
	user  string // the user name on the page
	files []printedFile
}

// printedFile is a code block that becomes a file of the tool's program.
type printedFile struct {
	name   string
	marker string            // a text that only this block contains
	local  map[string]string // the replacements of addresses and placeholders; Harness.read expands ${NAME}
}

const manual = "../../docs/"

var (
	debeziumRecipe = recipe{manual + "recipes/debezium.md", "debezium", []printedFile{
		{"connector.json", "connector.class", map[string]string{`"db-lb"`: `"${DB_HOST}"`, `"3306"`: `"${DB_PORT}"`, `"debezium"`: `"${DB_USER}"`}},
	}}
	flinkRecipe = recipe{manual + "recipes/flink-cdc.md", "flink", []printedFile{
		{"ShopChanges.java", "class ShopChanges", map[string]string{`"db-lb"`: "Harness.HOST", "3307": "Harness.PORT"}},
		{"config.yaml", "execution.checkpointing.interval", nil},
	}}
	canalRecipe = recipe{manual + "recipes/canal.md", "canal", []printedFile{
		{"instance.properties", "canal.instance.master.address", map[string]string{
			"db-lb:3306": "${DB_HOST}:${DB_PORT}", "dbUsername=canal": "dbUsername=${DB_USER}", "<gtid_set>": "${START_GTIDS}", "<time_ms>": "${START_TIME}",
		}},
		{"position.properties", "canal.instance.master.position", map[string]string{"<file>": "${START_FILE}", "<position>": "${START_POSITION}"}},
	}}
	pythonRecipe = recipe{manual + "operate/change-data-capture.md", "python", nil}
)

// writeFiles returns a new directory with the recipe's files.
func (p recipe) writeFiles(t *testing.T) string {
	dir := t.TempDir()
	for _, file := range p.files {
		text := testenv.BlockWith(t, p.page, file.marker)
		for printed, local := range file.local {
			if strings.Count(text, printed) != 1 {
				t.Fatalf("%s: the block for %s must contain %s once", p.page, file.name, printed)
			}
			text = strings.Replace(text, printed, local, 1)
		}
		fixture.NoError(t, os.WriteFile(filepath.Join(dir, file.name), []byte(text), 0o600))
	}
	return dir
}

// statements returns the SQL statements of the block that contains the marker.
func (p recipe) statements(t *testing.T, marker string) []string {
	block := testenv.BlockWith(t, p.page, marker)
	return strings.Split(strings.TrimSuffix(block, ";\n"), ";\n")
}

// createAccount creates and registers a tool's account with the statements and the command of its recipe.
func (r *run) createAccount(l tool) {
	for _, statement := range l.recipe.statements(r.T, "CREATE USER "+l.recipe.user) {
		r.execute(strings.ReplaceAll(statement, l.recipe.user, l.account))
	}
	block := testenv.BlockWith(r.T, l.recipe.page, "phxsql reader keep "+l.recipe.user)
	for line := range strings.Lines(strings.ReplaceAll(block, l.recipe.user, l.account)) {
		r.command(strings.Fields(line)[1:]...)
	}
}

// checkListing requires the output of 'phxsql reader list' to have the words that a recipe shows. It ignores words with
// digits, which are positions, IDs and durations.
func (r *run) checkListing(p recipe) {
	const command = "$ phxsql reader list\n"
	printed := strings.TrimPrefix(testenv.BlockWith(r.T, p.page, command), command)
	testenv.EventuallyNil(r, "the list of readers in "+p.page, func() error {
		listing := r.command("reader", "list")
		for word := range strings.FieldsSeq(printed) {
			if !strings.ContainsAny(word, "0123456789") && !strings.Contains(listing, word) {
				return fmt.Errorf("the output lacks %q:\n%s", word, listing)
			}
		}
		return nil
	})
}
