package host

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/members/deploy/link"
	"github.com/phxsql/phxsql/internal/cluster/members/setup"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

// Root never runs MySQL, and does not judge what the service may do. Both are left to a worker: a copy
// of this program that runs as the service user, in a temporary unit with the service's sandbox.

const (
	// scratchName names the worker's program and its directory. The host's lock makes them exclusive.
	scratchName   = ".phxsql-deploy"
	workerProgram = "/usr/local/bin/" + scratchName
	runtimeUnits  = "/run/systemd/system"
	dropIns       = "/etc/systemd/system/phxsql.service.d"
	// workerWait limits the start and the end of a worker.
	workerWait = 30 * time.Second
	nobody     = 65534
)

// account describes the service user, who may not exist yet.
type account struct {
	Name     string // empty if the user does not exist
	UID, GID int
	Home     string
}

func (s *server) account(ctx context.Context) account {
	u, err := user.Lookup(serviceUser(ctx))
	if err != nil {
		id := cmp.Or(s.uid, nobody)
		return account{UID: id, GID: id, Home: config.Default().Node.DataDir}
	}
	a := account{Name: u.Username, Home: u.HomeDir}
	a.UID, _ = strconv.Atoi(u.Uid) // IDs are numeric on Linux
	a.GID, _ = strconv.Atoi(u.Gid)
	return a
}

// downloads returns the directory of the user's MySQL installations.
func (a account) downloads() string { return filepath.Join(a.Home, ".cache", "phxsql") }

// become is the first operation of a worker. systemd cannot start one for a user that does not exist.
func become(_ context.Context, a account, _ link.Streams) (None, error) {
	err := os.Setenv("HOME", a.Home)
	if os.Geteuid() != a.UID {
		err = errors.Join(err, syscall.Setgroups([]int{a.GID}), syscall.Setgid(a.GID), syscall.Setuid(a.UID))
	}
	return None{}, err
}

// scratchDir returns a directory for workers. It is on the file system that holds the service's MySQL.
func (s *server) scratchDir(ctx context.Context) (string, error) {
	if s.scratch != "" {
		return s.scratch, nil
	}
	a := s.account(ctx)
	parent := datadir.ExistingPart(a.Home)
	if info, err := os.Stat(parent); err == nil && ownerOf(parent) != a.UID && info.Mode()&0o001 == 0 {
		parent = filepath.Dir(parent)
	}
	s.scratch = filepath.Join(parent, scratchName)
	if err := errors.Join(os.RemoveAll(s.scratch), os.Mkdir(s.scratch, 0o700), os.Lchown(s.scratch, a.UID, a.GID)); err != nil {
		return "", fmt.Errorf("create a directory for the checks: %w", err)
	}
	return s.scratch, nil
}

// asService runs an operation in a new worker. The configuration, if any, is that of a new node.
func asService[Request, Result any](ctx context.Context, s *server, c *config.Config, op link.Operation[Request, Result], req Request,
	streams link.Streams) (res Result, err error) {
	a := s.account(ctx)
	defer os.Remove(workerProgram)
	conn, err := s.startWorker(ctx, a, c)
	if err != nil {
		return res, hint.Add(fmt.Errorf("run PhxSQL in the sandbox of its service: %w", err), "see the host's journal")
	}
	defer conn.Close()
	if _, err := becomeUser.Call(ctx, conn, a, link.Streams{}); err != nil {
		return res, fmt.Errorf("switch to the service user: %w", err)
	}
	return op.Call(ctx, conn, req, streams)
}

// startWorker returns the link to a new worker, which connects to a socket that only its user can open.
func (s *server) startWorker(ctx context.Context, a account, c *config.Config) (*link.Conn, error) {
	name := "phxsql-deploy-" + rand.Text()[:8]
	socket := filepath.Join(privateDir, name)
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: socket})
	if err != nil {
		return nil, err
	}
	defer l.Close() //nolint:errcheck // only removes the socket
	if a.Name != "" {
		err = os.Chown(socket, a.UID, a.GID)
	}
	if err := errors.Join(err, copySelf(workerProgram)); err != nil {
		return nil, err
	}
	if hasSandbox(ctx) {
		unit := filepath.Join(runtimeUnits, name+".service")
		defer os.Remove(unit)
		err = os.WriteFile(unit, []byte(workerUnit(serviceText(ctx, a, c), a.Name, socket)), 0o644)
		err = cmp.Or(err, execute(ctx, "systemctl", "start", name))
	} else {
		err = startUnconfined(socket)
	}
	if err != nil {
		return nil, err
	}
	_ = l.SetDeadline(time.Now().Add(workerWait))
	conn, err := l.AcceptUnix()
	if err != nil {
		return nil, fmt.Errorf("the unit %s has not started", name)
	}
	return link.NewConn(ctx, conn, conn, func() error {
		_ = conn.CloseWrite()
		_ = conn.SetReadDeadline(time.Now().Add(workerWait))
		_, _ = io.Copy(io.Discard, conn) // returns when the worker has exited
		return conn.Close()
	}), nil
}

// hasSandbox reports whether systemd can start a worker. Releases before 230 and imitations of systemctl cannot.
func hasSandbox(ctx context.Context) bool {
	out, _ := exec.CommandContext(ctx, "systemctl", "show", "--value", "--property", "Version").Output()
	return len(bytes.TrimSpace(out)) > 0
}

func startUnconfined(socket string) error {
	cmd := exec.Command(workerProgram, CommandName, socket)
	cmd.Env = []string{"PATH=" + os.Getenv("PATH")}
	if err := cmd.Start(); err != nil {
		return err
	}
	go cmd.Wait() //nolint:errcheck // the worker ends with its link
	return nil
}

// serviceText returns the unit of the service with its drop-in files, as they are or as setup will write them.
func serviceText(ctx context.Context, a account, c *config.Config) string {
	if c == nil {
		if out, _ := exec.CommandContext(ctx, "systemctl", "cat", "phxsql").Output(); len(out) > 0 {
			return string(out)
		}
		c = new(config.Default())
	}
	text := setup.Service{Program: workerProgram, Config: config.PackagedFile, Home: a.Home}.Text(c)
	paths, _ := filepath.Glob(dropIns + "/*.conf") // the pattern is valid
	for _, path := range paths {
		dropIn, _ := os.ReadFile(path) // systemd also skips a file that it cannot read
		text += "\n" + string(dropIn)
	}
	return text
}

// lifeCycle matches the settings of a service that do not restrict its processes.
var lifeCycle = regexp.MustCompile(`^(Exec(Start|Stop|Reload|Condition)\w*|Type|Restart\w*|User|Standard\w+|Watchdog\w+|RuntimeDirectory\w*|PIDFile)\s*=`)

// workerUnit returns a unit that runs a worker on a socket, with the restrictions of a service.
func workerUnit(service, userName, socket string) string {
	lines := []string{"[Unit]", "Description=Worker of phxsql deploy", "CollectMode=inactive-or-failed", "[Service]"}
	section := ""
	for line := range strings.Lines(strings.ReplaceAll(service, "\\\n", " ")) {
		switch line = strings.TrimSpace(line); {
		case strings.HasPrefix(line, "["):
			section = line
		case section == "[Service]" && !lifeCycle.MatchString(line):
			lines = append(lines, line)
		}
	}
	if userName == "" {
		lines = append(lines, "CapabilityBoundingSet=CAP_SETUID CAP_SETGID") // adds to the set; see become
	}
	lines = append(lines, "User="+userName, "ExecStart="+workerProgram+" "+CommandName+" "+socket, "")
	return strings.Join(lines, "\n")
}
