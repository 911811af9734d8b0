package software

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// maxLine limits a line of a program's log. A longer one ends the program's test with a failure.
const maxLine = 16 << 20

// program is a container that runs testdata/driver.sh.
type program struct {
	name  string
	stdin io.WriteCloser // a line begins the tasks, and closing it begins the check of the data
	log   io.Writer

	mu     sync.Mutex
	record record
}

func (s *site) startProgram(name string) *program {
	t := s.t
	host, port, err := net.SplitHostPort(s.survivor().RW)
	fixture.NoError(t, err)
	log, err := os.Create(filepath.Join(s.dir, name+".log"))
	fixture.NoError(t, err)
	cmd := exec.CommandContext(t.Context(), "unshare", "--mount", "--uts", "--ipc", "--pid", "--kill-child",
		"sh", "-e", "testdata/container.sh", *root, t.TempDir(), name)
	cmd.Env = []string{
		"PATH=/usr/sbin:/usr/bin", "HOME=/root", "LANG=C.UTF-8",
		"db_host=" + host, "db_port=" + port, "admin_user=" + s.User, "admin_password=" + s.Password,
	}
	stdin, err := cmd.StdinPipe()
	fixture.NoError(t, err)
	output, err := cmd.StdoutPipe()
	fixture.NoError(t, err)
	cmd.Stderr = cmd.Stdout
	fixture.NoError(t, cmd.Start())

	p := &program{name: name, stdin: stdin, log: log}
	var reader sync.WaitGroup
	reader.Go(func() { p.read(output) })
	t.Cleanup(func() {
		reader.Wait()
		_ = cmd.Wait() // await has reported an early exit
		log.Close()
	})
	return p
}

// read records the driver's output until the container ends.
func (p *program) read(output io.Reader) {
	lines := bufio.NewScanner(output)
	lines.Buffer(nil, maxLine)
	for lines.Scan() {
		p.print(lines.Text())
		p.update(func(r *record) { r.addLine(lines.Text()) })
	}
	p.update(func(r *record) {
		if !r.checked {
			r.abandon(errors.Join(errors.New("the driver has exited"), lines.Err()))
		}
	})
}

func (p *program) print(line string) {
	fmt.Fprintln(p.log, time.Now().Format("15:04:05.000"), line)
}

func (p *program) update(change func(*record)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change(&p.record)
}

func (p *program) snapshot() record {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.record
}

// begin attributes the program's further errors to an event.
func (p *program) begin(e event) {
	p.print("=== " + e.String())
	p.update(func(r *record) { r.begin(e) })
}

func (p *program) settingUp() bool {
	r := p.snapshot()
	return !r.installed && !r.abandoned
}

// await waits for a condition. If the context ends first, the test continues without waiting for this program again.
func (p *program) await(ctx context.Context, what string, met func(record) bool) {
	err := drill.Eventually(ctx, func() error {
		if r := p.snapshot(); !r.abandoned && !met(r) {
			return fmt.Errorf("%s has not completed", what)
		}
		return nil
	})
	if err != nil {
		p.update(func(r *record) { r.abandon(err) })
	}
}
