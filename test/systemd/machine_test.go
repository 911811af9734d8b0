package systemd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/netlab"
)

const commandTimeout = 10 * time.Minute

// imageScript builds an image of the Debian suite $2 in the directory $1. The image has one SSH key,
// which all its machines accept.
const imageScript = `rm -rf "$1.new"
debootstrap --variant=minbase --include=systemd,systemd-sysv,dbus,openssh-server,sudo,openssl "$2" "$1.new"
cd "$1.new"
mkdir -p root/.ssh
chroot . ssh-keygen -q -t ed25519 -N '' -f /root/.ssh/id_ed25519
cp root/.ssh/id_ed25519.pub root/.ssh/authorized_keys
printf 'StrictHostKeyChecking accept-new\nLogLevel ERROR\n' >root/.ssh/config
rm -f etc/hostname etc/resolv.conf var/cache/apt/archives/*.deb
mv "$1.new" "$1"`

const (
	debian12 = "bookworm"
	debian13 = "trixie"
)

// image returns the root directory for a Debian suite. It is built once, in the user's cache directory.
func image(t *testing.T, suite string) string {
	t.Helper()
	cache, err := os.UserCacheDir()
	if err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(cache, "phxsql", "test-debian-"+suite)
	if _, err := os.Stat(dir); err != nil {
		if out, err := exec.CommandContext(t.Context(), "sh", "-ec", imageScript, "sh", dir, suite).CombinedOutput(); err != nil {
			t.Fatalf("build the image: %v\n%s", err, out)
		}
	}
	return dir
}

// machine is a container that has booted systemd. Its changes to the image are kept in memory.
type machine struct {
	name       string
	clientAddr string // address in the client network
	init       int    // PID of the container's systemd, as seen from the host
	destroyed  bool
	lab        *netlab.Lab
}

// boot starts the machines db1 to dbN, one for each Debian suite, in a network without a default
// route. Each bind mount has the syntax of systemd-nspawn's --bind option.
func boot(t *testing.T, suites []string, binds ...string) []*machine {
	t.Helper()
	return bootWith(t, suites, func(int) []string { return binds })
}

// bootWith is like boot, with a function that returns the options of systemd-nspawn for the machine dbI.
func bootWith(t *testing.T, suites []string, options func(i int) []string) []*machine {
	t.Helper()
	n := len(suites)
	lab, err := netlab.New(n)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(lab.Close)
	hosts := "127.0.0.1 localhost\n"
	for i := 1; i <= n; i++ {
		hosts += fmt.Sprintf("%s db%d\n", lab.PeerAddr(i), i)
	}
	var machines []*machine
	for i := 1; i <= n; i++ {
		m := &machine{name: fmt.Sprint("db", i), clientAddr: lab.ClientAddr(i), lab: lab}
		args := append([]string{
			"systemd-nspawn", "--boot", "--quiet", "--register=no", "--keep-unit",
			"--volatile=overlay", "--link-journal=no", "--resolv-conf=off", "--timezone=off",
			"--system-call-filter=pidfd_getfd", // nodes use it to pass client addresses to mysqld
			"--directory=" + image(t, suites[i-1]), fmt.Sprintf("--machine=phxsql-%d-%s", os.Getpid(), m.name), "--hostname=" + m.name,
		}, options(i)...)
		if i < n { // the last machine is like a container that may not configure its network
			args = append(args, "--capability=CAP_NET_ADMIN")
		}
		m.start(t, args, func(start func() error) error { return lab.Within(i, start) })
		machines = append(machines, m)
	}
	for _, m := range machines {
		m.await(t, "systemctl is-active multi-user.target ssh | uniq | xargs | grep -x active")
		m.run(t, "printf '"+hosts+"' >/etc/hosts")
	}
	return machines
}

func (m *machine) start(t *testing.T, args []string, within func(func() error) error) {
	t.Helper()
	script := ""
	for _, dir := range cgroups(t, m.name) {
		script += "echo $$ >'" + dir + "/cgroup.procs'; "
	}
	cmd := exec.Command("sh", append([]string{"-ec", script + `exec "$@"`, "sh"}, args...)...) // the test's cleanup stops the container
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM}                         // stops the container even if a test timeout skips the cleanup
	var console bytes.Buffer
	cmd.Stdout, cmd.Stderr = &console, &console
	if err := within(cmd.Start); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() && m.init != 0 && !m.destroyed {
			out, _ := m.try("journalctl -u phxsql -n 40 -o cat")
			t.Logf("journal of %s:\n%s", m.name, out)
		}
		_ = cmd.Process.Signal(syscall.SIGTERM) // powers the container off
		if err := cmd.Wait(); err != nil && !m.destroyed {
			t.Errorf("%s: %v\n%s", m.name, err, &console)
		}
	})
	testenv.Eventually(t, m.name+" boots", func() bool {
		children, _ := os.ReadFile(fmt.Sprintf("/proc/%d/task/%[1]d/children", cmd.Process.Pid))
		_, _ = fmt.Sscan(string(children), &m.init)
		name, _ := os.ReadFile(fmt.Sprintf("/proc/%d/comm", m.init))
		return string(name) == "systemd\n"
	})
}

// cgroups creates a child of this process's control group, in each hierarchy that systemd manages.
// The container uses these groups, so the host itself does not need to run systemd.
func cgroups(t *testing.T, name string) []string {
	t.Helper()
	own, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		t.Fatal(err)
	}
	var dirs []string
	for line := range strings.Lines(string(own)) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		for _, mount := range map[string][]string{"name=systemd": {"/sys/fs/cgroup/systemd"}, "": {"/sys/fs/cgroup", "/sys/fs/cgroup/unified"}}[fields[1]] {
			if _, err := os.Stat(mount + "/cgroup.procs"); err != nil {
				continue
			}
			dir := filepath.Join(mount, fields[2], fmt.Sprintf("phxsql-%d-%s", os.Getpid(), name))
			if err := os.Mkdir(dir, 0o755); err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { testenv.EventuallyNil(t, "remove "+dir, func() error { return removeCgroup(dir) }) })
			dirs = append(dirs, dir)
		}
	}
	return dirs
}

func removeCgroup(root string) error {
	var dirs []string
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() {
			dirs = append(dirs, path)
		}
		return err
	})
	for _, dir := range slices.Backward(dirs) {
		err = errors.Join(err, os.Remove(dir))
	}
	return err
}

// destroy kills all processes of the machine at once.
func (m *machine) destroy(t *testing.T) {
	t.Helper()
	m.destroyed = true
	if err := syscall.Kill(m.init, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
}

// command returns a command that runs a script as root in /root, without a terminal, and stops at
// the first error.
func (m *machine) command(ctx context.Context, script string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "nsenter", "--all", fmt.Sprint("--target=", m.init), "bash", "-eo", "pipefail", "-c", "cd; "+script)
	cmd.Env = []string{"HOME=/root", "PATH=/usr/sbin:/usr/bin"}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	cmd.WaitDelay = time.Second
	return cmd
}

// try runs a script, and returns its output.
func (m *machine) try(script string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), commandTimeout)
	defer cancel()
	out, err := m.command(ctx, script).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s# %s\n%s%w", m.name, script, out, err)
	}
	return strings.TrimSpace(string(out)), err
}

func (m *machine) run(t *testing.T, script string) string {
	t.Helper()
	out, err := m.try(script)
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("%s# %s\n%s", m.name, script, out)
	return out
}

// writeFile creates or replaces a file. A relative path starts at /root.
func (m *machine) writeFile(t *testing.T, path, text string) {
	t.Helper()
	cmd := m.command(t.Context(), "cat >"+path)
	cmd.Stdin = strings.NewReader(text)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("write %s on %s: %v\n%s", path, m.name, err, out)
	}
}

// refuse runs a script that must fail with the given text.
func (m *machine) refuse(t *testing.T, script, text string) {
	t.Helper()
	if out, err := m.try(script); err == nil || !strings.Contains(out, text) {
		t.Fatalf("%s# %s\n%s\nwant a refusal with %q", m.name, script, out, text)
	}
}

// await repeats a script until it succeeds.
func (m *machine) await(t *testing.T, script string) {
	t.Helper()
	testenv.EventuallyNil(t, m.name+" to change", func() error {
		_, err := m.try("(" + script + ") || { sleep 0.5; false; }")
		return err
	})
}
