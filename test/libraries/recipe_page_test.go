package libraries

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/lab/netlab"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// fileLine matches the first line of a block that is the content of a file, or an addition to one.
var fileLine = regexp.MustCompile(`^\S+ (File|Append to): (\S+)`)

// project is the directory in which a reader follows a recipe, block by block.
type project struct {
	recipe
	cluster *drill.Cluster
	dir     string
	address string          // of the service
	blocks  []testenv.Block // those that have not run yet
	output  string          // of the last commands
	stop    func()          // stops the service
}

// newProject reads a recipe's page, and puts the test's addresses into its blocks.
func newProject(t *testing.T, c *drill.Cluster, r recipe) *project {
	ports, err := netlab.FreePorts("127.0.0.1", 1)
	fixture.NoError(t, err)
	port := strconv.Itoa(ports[0])
	pairs := []string{r.port, port}
	for _, n := range c.Nodes {
		pairs = append(pairs, fmt.Sprintf("db%d:3306", n.ID), n.RW, fmt.Sprintf("db%d:3305", n.ID), n.Split)
	}
	addresses := strings.NewReplacer(pairs...)
	p := &project{recipe: r, cluster: c, dir: fixture.TempDir(t), address: "127.0.0.1:" + port, stop: func() {}}
	p.blocks = testenv.Blocks(t, filepath.Join(recipePages, r.name+".md"))
	for i, block := range p.blocks {
		p.blocks[i].Text = addresses.Replace(block.Text)
	}
	t.Cleanup(func() { p.stop() })
	return p
}

// followUntil runs the blocks that precede a heading. If no block has that heading, it runs all of them.
func (p *project) followUntil(t *testing.T, heading string) {
	for len(p.blocks) > 0 && p.blocks[0].Heading != heading {
		block := p.blocks[0]
		p.blocks = p.blocks[1:]
		p.follow(t, block)
	}
}

// follow does with a block what the page tells its reader to do. No block is skipped.
func (p *project) follow(t *testing.T, block testenv.Block) {
	file := fileLine.FindStringSubmatch(block.Text)
	switch {
	case file != nil:
		p.write(t, file[2], block.Text, file[1] == "Append to")
	case block.Language == "sql":
		fixture.MySQLClient(t, fixture.Timeout(t, time.Minute), p.cluster, p.cluster.Nodes[0].RW, block.Text)
	case block.Language == "sh" && strings.Contains(block.Text, p.server):
		p.serve(t, block.Text)
	case block.Language == "sh":
		p.run(t, block.Text)
	case block.Language == "text":
		if strings.TrimSpace(p.output) != strings.TrimSpace(block.Text) {
			t.Errorf("%s: the commands print\n%s\nbut the page shows\n%s", p.name, p.output, block.Text)
		}
	default:
		t.Fatalf("%s: this block is no file, command or output:\n%s", p.name, block.Text)
	}
}

func (p *project) write(t *testing.T, name, text string, appended bool) {
	path := filepath.Join(p.dir, name)
	if appended {
		before, err := os.ReadFile(path)
		fixture.NoError(t, err)
		text = string(before) + text
	}
	fixture.NoError(t, os.MkdirAll(filepath.Dir(path), 0o750))
	fixture.NoError(t, os.WriteFile(path, []byte(text), 0o600))
}

// shell prepares a script whose phxsql commands reach the cluster. The end of the context kills all of its processes.
func (p *project) shell(ctx context.Context, script string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "sh", "-ec", `phxsql() { "$PROGRAM" "$@"; }`+"\n"+script)
	cmd.Dir = p.dir
	cmd.Env = append(os.Environ(), "PROGRAM="+fixture.Program, "PHXSQL_CONFIG="+filepath.Dir(p.cluster.Nodes[0].ConfigFile),
		"JAVA_TOOL_OPTIONS=-XX:TieredStopAtLevel=1 -XX:+UseSerialGC") // saves CPU time
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	return cmd
}

func (p *project) run(t *testing.T, script string) {
	if strings.Contains(script, p.slowMigration.before) {
		p.write(t, p.slowMigration.file, p.slowMigration.text, false)
	}
	out, err := p.shell(fixture.Timeout(t, 15*time.Minute), script).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %s%v\n%s", p.name, script, err, out)
	}
	p.output = string(out)
}

// serve replaces the running service, and waits until the new one answers a request.
func (p *project) serve(t *testing.T, script string) {
	p.stop()
	log, err := os.CreateTemp(p.dir, "service-*.log")
	fixture.NoError(t, err)
	defer log.Close()
	running, cancel := context.WithCancel(context.Background())
	cmd := p.shell(running, script)
	cmd.Stdout, cmd.Stderr = log, log
	fixture.NoError(t, cmd.Start())
	exited := make(chan struct{})
	go func() {
		_ = cmd.Wait()
		close(exited)
	}()
	p.stop = func() {
		cancel()
		<-exited
	}
	err = drill.Eventually(fixture.Timeout(t, 5*time.Minute), func() error {
		select {
		case <-exited:
			text, _ := os.ReadFile(log.Name())
			t.Fatalf("%s: the service has exited:\n%s", p.name, text)
		default:
		}
		_, err := p.count(t.Context(), 1)
		return err
	})
	fixture.NoError(t, err)
}
