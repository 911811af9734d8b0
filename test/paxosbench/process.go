package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/procfs"

	"github.com/phxsql/phxsql/internal/platform/proc"
)

// member is a node process of a cluster under test.
type member struct {
	cmd   *exec.Cmd
	in    *json.Encoder
	close func() error
	lines chan string // lines of the process's standard output; closed when the process exits
	errs  string      // the file that receives the process's standard error
}

const (
	readyTimeout = 40 * time.Second
	quitTimeout  = 5 * time.Second
)

var errDied = errors.New("node process ended")

func startMember(sys string, s nodeSpec) (*member, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	m := &member{lines: make(chan string, 16), errs: s.dir + ".err"}
	m.cmd = exec.Command(self, "node", sys, strconv.Itoa(s.index), strconv.Itoa(s.port), strconv.Itoa(s.groups), s.dir)
	errs, err := os.Create(m.errs)
	if err != nil {
		return nil, err
	}
	defer errs.Close()
	m.cmd.Stderr = errs
	in, err := m.cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	out, err := m.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	m.in, m.close = json.NewEncoder(in), in.Close
	if err := m.cmd.Start(); err != nil {
		return nil, fmt.Errorf("start node: %w", err)
	}
	go func() {
		defer close(m.lines)
		for sc := bufio.NewScanner(out); sc.Scan(); {
			m.lines <- sc.Text()
		}
	}()
	return m, nil
}

// expect waits for an output line that begins with the given word, and returns the rest of that
// line.
func (m *member) expect(word string, limit time.Duration) (string, error) {
	timeout := time.After(limit)
	for {
		select {
		case l, ok := <-m.lines:
			if !ok {
				b, _ := os.ReadFile(m.errs)
				return "", fmt.Errorf("%w: %s", errDied, strings.TrimSpace(string(b[max(0, len(b)-600):])))
			}
			if rest, ok := strings.CutPrefix(l, word); ok {
				return strings.TrimSpace(rest), nil
			}
		case <-timeout:
			return "", fmt.Errorf("no %s within %v", word, limit)
		}
	}
}

// end closes the process's input, and kills the process if it does not exit.
func (m *member) end() {
	m.close()
	kill := time.AfterFunc(quitTimeout, func() { m.cmd.Process.Kill() })
	for range m.lines {
	}
	m.cmd.Wait() // the exit status does not affect the measurements
	kill.Stop()
}

// cluster is three node processes of one system.
type cluster struct {
	dir     string
	members []*member
}

func startCluster(dir, sys string, groups, port int) (*cluster, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	c := &cluster{dir: dir}
	for i := range nodes {
		m, err := startMember(sys, nodeSpec{index: i, port: port, groups: groups, dir: filepath.Join(dir, strconv.Itoa(i))})
		if err != nil {
			c.end()
			return nil, err
		}
		c.members = append(c.members, m)
	}
	for i, m := range c.members {
		if _, err := m.expect("READY", readyTimeout); err != nil {
			c.end()
			return nil, fmt.Errorf("node %d: %w", i, err)
		}
	}
	return c, nil
}

func (c *cluster) end() {
	for _, m := range c.members {
		m.end()
	}
	os.RemoveAll(c.dir)
}

// sample is one measurement of one system in a cell of the table.
type sample struct {
	result
	CPU    time.Duration `json:"cpu"`     // CPU time of all node processes
	Memory int64         `json:"memory"`  // peak memory of the largest process, in bytes
	Others float64       `json:"others"`  // CPU cores that unrelated processes used
	Leader time.Duration `json:"leader"`  // CPU of the leader's process
	Disk   int64         `json:"written"` // bytes that one node caused to be written, on average
}

// measure runs one job.
func (c *cluster) measure(j job) (sample, error) {
	lead := c.members[0]
	if j.Profile != "" {
		if err := c.profileFollower(j); err != nil {
			return sample{}, err
		}
	}
	if err := lead.in.Encode(j); err != nil {
		return sample{}, fmt.Errorf("send job: %w", err)
	}
	if _, err := lead.expect("START", j.Warm+readyTimeout); err != nil {
		return sample{}, err
	}
	before, all := c.usage(), machineCPU()
	if _, err := lead.expect("STOP", j.Time+readyTimeout); err != nil {
		return sample{}, err
	}
	after, allAfter := c.usage(), machineCPU()
	text, err := lead.expect("RESULT", 2*proposeTimeout)
	if err != nil {
		return sample{}, err
	}
	var s sample
	if err := json.Unmarshal([]byte(text), &s.result); err != nil {
		return sample{}, fmt.Errorf("read result: %w", err)
	}
	s.CPU = after.cpu - before.cpu
	s.Leader = after.leader - before.leader
	s.Memory = after.peak
	s.Disk = (after.written - before.written) / nodes
	s.Others = max(0, float64(allAfter-all-s.CPU)/float64(s.Time))
	return s, nil
}

// profileFollower makes a follower write a profile while the job runs on the leader.
func (c *cluster) profileFollower(j job) error {
	j.Proposers = 0
	j.Profile += ".follower"
	if err := c.members[1].in.Encode(j); err != nil {
		return fmt.Errorf("send job: %w", err)
	}
	return nil
}

// usage is the resource usage of a cluster's processes.
type usage struct {
	cpu, leader   time.Duration
	peak, written int64
}

func (c *cluster) usage() usage {
	var u usage
	for i, m := range c.members {
		s, _ := proc.StatOf(m.cmd.Process.Pid) // a process that has exited counts as zero
		u.cpu += s.Busy
		if i == 0 {
			u.leader = s.Busy
		}
		if p, err := procfs.NewProc(m.cmd.Process.Pid); err == nil {
			status, _ := p.NewStatus()
			io, _ := p.IO()
			u.peak = max(u.peak, int64(status.VmHWM))
			u.written += int64(io.WriteBytes)
		}
	}
	return u
}

// machineCPU returns the CPU time that all processes of the machine have used, or 0 if it is unknown.
func machineCPU() time.Duration {
	fs, err := procfs.NewDefaultFS()
	if err != nil {
		return 0
	}
	stat, _ := fs.Stat()
	c := stat.CPUTotal // user time already includes guest time
	return time.Duration((c.User + c.Nice + c.System + c.IRQ + c.SoftIRQ + c.Steal) * float64(time.Second))
}
