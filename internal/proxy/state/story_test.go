package state_test

import (
	"context"
	"flag"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/proxy/programs"
	"github.com/phxsql/phxsql/internal/proxy/statement"
)

var update = flag.Bool("update", false, "run the stories against a real mysqld, and rewrite their recordings")

// TestStories runs the files in testdata/stories. A story begins with a comment that says why it matters.
// Each further line is a step: a client's command (see commandOf), or an event (see session.step). A step
// can be followed by "----" and its expected outcome (see describeResponse). Any other step must succeed.
//
// The server's packets come from the file of the same name in testdata/recordings, and the test fails if
// the package sends a request other than the recorded one. After an intended change of the requests, run
//
//	go test ./internal/proxy/state -update
//
// That rewrites the recordings, but never the expected outcomes.
func TestStories(t *testing.T) {
	schema := readLines(t, "testdata/schema.sql")
	catalog := catalogOf(t, schema)
	var server *mysqltest.Server
	if *update {
		server = mysqltest.Start(t, mysqltest.Options{Args: []string{"--performance-schema=ON", "--skip-log-bin"}})
	}
	paths, err := filepath.Glob("testdata/stories/*")
	if err != nil || len(paths) == 0 {
		t.Fatalf("no stories: %v", err)
	}
	for _, path := range paths {
		t.Run(filepath.Base(path), func(t *testing.T) {
			r := openRecording(t, filepath.Join("testdata/recordings", filepath.Base(path)), server)
			r.administer(schema...)
			runStory(t, path, &session{recording: r, catalog: catalog})
			r.finish()
		})
	}
}

var unsuccessful = regexp.MustCompile(`^(error|refused|stays|ends) `)

func runStory(t *testing.T, path string, s *session) {
	lines := readLines(t, path)
	for i := 0; i < len(lines); i++ {
		step, number := lines[i], i+1
		if step == "" || strings.HasPrefix(step, "#") {
			continue
		}
		s.recording.expect("# " + step)
		got := s.step(step)
		if i+2 < len(lines) && lines[i+1] == "----" {
			i += 2
			if got != lines[i] {
				t.Errorf("%s:%d: %s\n got: %s\nwant: %s", path, number, step, got, lines[i])
			}
		} else if unsuccessful.MatchString(got) {
			t.Errorf("%s:%d: %s\n got: %s\nwant success", path, number, step, got)
		}
	}
}

// catalogOf returns a complete catalog of the stored programs that the statements create.
func catalogOf(t *testing.T, statements []string) *programs.Catalog {
	var stored []sqladmin.Program
	for _, text := range statements {
		schema := defaultSchema
		if strings.HasPrefix(text, "CREATE FUNCTION archive.") {
			schema = "archive"
		}
		stored = append(stored, sqladmin.Program{Schema: schema, Definition: text})
	}
	catalog := programs.New(programs.Source{
		Load:    func(context.Context) ([]sqladmin.Program, error) { return stored, nil },
		CatchUp: func(context.Context) error { return nil },
	})
	go catalog.Run(t.Context())
	if _, err := catalog.EffectsSince(t.Context(), new(statement.NameSet), time.Now()); err != nil {
		t.Fatal(err)
	}
	return catalog
}

func readLines(t *testing.T, path string) []string {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return strings.Split(strings.TrimSuffix(string(b), "\n"), "\n")
}
