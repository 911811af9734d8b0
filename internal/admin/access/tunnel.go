package access

import (
	"bufio"
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"
)

// SSH describes the logins through which the admin API is reached.
type SSH struct {
	Config       string   `json:"config,omitempty"` // absolute path of the configuration file; if empty, ssh's default
	Destinations []string `json:"destinations"`     // the members' hosts, any of which can forward to all members
}

const (
	loggedIn = "@phxsql tunnel"
	// exitWait is how long a child process of ssh, such as that for a jump host, may outlive it.
	exitWait = time.Second
)

// Tunnel forwards connections with the system's ssh. All connections share one login, so that a
// passphrase or a second factor is requested once. The login ends with this process.
type Tunnel struct {
	ssh     SSH
	logins  singleflight.Group
	current atomic.Pointer[login]
}

// login is an ssh process that accepts forwarding requests on a control socket.
type login struct {
	destination string
	socket      string
	input       io.Closer
	ended       atomic.Bool
}

// Open logs in on the first destination that permits it, unless an earlier login still works. If ctx
// ends first, the login continues for a later call.
func (t *Tunnel) Open(ctx context.Context) error {
	result := t.logins.DoChan("", func() (any, error) { return nil, t.ensureLogin() })
	select {
	case r := <-result:
		return r.Err
	case <-ctx.Done():
		return fmt.Errorf("log in with SSH: %w", ctx.Err())
	}
}

// Close ends the login once its connections are closed.
func (t *Tunnel) Close() {
	if l := t.current.Swap(nil); l != nil {
		_ = l.input.Close()
	}
}

func (t *Tunnel) ensureLogin() error {
	if l := t.current.Load(); l != nil && !l.ended.Load() {
		return nil
	}
	var failures []string
	for _, destination := range t.ssh.Destinations {
		l, err := t.logIn(destination)
		if err == nil {
			t.current.Store(l)
			return nil
		}
		failures = append(failures, destination+": "+err.Error())
	}
	return errors.New("log in with SSH: " + strings.Join(failures, "; "))
}

func (t *Tunnel) logIn(destination string) (*login, error) {
	// TMPDIR can be too long for the path of a socket. ssh restricts the socket to its user, and removes it.
	l := &login{destination: destination, socket: "/tmp/phxsql-ssh-" + rand.Text()}
	cmd := exec.Command("ssh", t.loginArguments(l)...)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	cmd.WaitDelay = exitWait
	input, noInput := cmd.StdinPipe()
	output, noOutput := cmd.StdoutPipe()
	if err := errors.Join(noInput, noOutput, cmd.Start()); err != nil {
		return nil, err
	}
	l.input = input
	// A login can print other text first.
	for lines := bufio.NewScanner(output); lines.Scan(); {
		if strings.HasSuffix(lines.Text(), loggedIn) {
			go func() {
				_ = cmd.Wait() // the next login reports a lasting failure
				l.ended.Store(true)
			}()
			return l, nil
		}
	}
	_ = input.Close()
	_ = output.Close()
	_ = cmd.Wait()
	return nil, errors.New(strings.Join(append(strings.Fields(stderr.String()), "("+cmd.ProcessState.String()+")"), " "))
}

// loginArguments sets no option that concerns host keys or authentication. The remote command ends
// when its input is closed.
func (t *Tunnel) loginArguments(l *login) []string {
	args := []string{"-T", "-S", l.socket}
	if t.ssh.Config != "" {
		args = append(args, "-F", t.ssh.Config)
	}
	for _, option := range []string{
		"ControlMaster=yes", "ControlPersist=no", "ClearAllForwardings=yes", "RemoteCommand=none",
		"ConnectTimeout=10", "ServerAliveInterval=3", "ServerAliveCountMax=3",
	} {
		args = append(args, "-o", option)
	}
	return append(args, "--", l.destination, "echo "+loggedIn+"; cat")
}
