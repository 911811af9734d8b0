package link

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/platform/display"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

// The scripts are quoted with single quotes for an unknown login shell, so they contain no single
// quote, exclamation mark or newline. Their lines for the client begin with the mark, because a
// login can print other text.
const (
	mark = "@phxsql "

	// becomeRoot runs its argument as root. It asks the client for a password only if sudo needs one.
	// sudo may be configured to remember nothing, so the client sends the password twice: for a test,
	// which fails at once if it is wrong, and for the command.
	becomeRoot = `if [ "$(id -u)" = 0 ]; then exec sh -c "$1"; fi; ` +
		`command -v sudo >/dev/null || { echo "the user is not root, and sudo is not installed" >&2; exit 1; }; ` +
		`if e=$(LC_ALL=C sudo -n true 2>&1); then exec sudo -n sh -c "$1"; fi; ` +
		`case "$e" in *"have a tty"*) echo "sudo has the option requiretty; turn it off for this user" >&2; exit 1;; esac; ` +
		`echo; echo "` + mark + `password"; IFS= read -r p || exit; printf "%s\n" "$p" | sudo -k -S -p "" true || exit; ` +
		`exec sudo -k -S -p "" sh -c "$1"`

	// runProgram reports the machine's type, receives a program, and runs it with the arguments that
	// follow its size. The file is in a directory that allows execution, unlike /tmp on many machines.
	runProgram = `set -e; umask 022; cd /; echo; echo "` + mark + `machine $(uname -s) $(uname -m)"; ` +
		`m=; until [ "$m " = "` + mark + `" ]; do read -r m size arguments; done; ` + // skips a password that sudo has not read
		`f=$(mktemp /usr/local/bin/.phxsql.XXXXXX); exec 3<"$f" 4>"$f"; rm "$f"; head -c "$size" >&4; exec 4>&-; ` +
		`chmod 700 /proc/self/fd/3; exec /proc/self/fd/3 $arguments`
)

const (
	// maxNoise limits the text that a login may print before a line of the scripts.
	maxNoise = 1 << 20
	// maxErrors is the number of bytes of ssh's standard error that are kept, from its end.
	maxErrors = 1000
	// exitWait is how long ssh may take to exit after its input has ended.
	exitWait = 2 * time.Second
)

// Announce tells Session.Start that the program is running. The program calls it before Serve.
func Announce(w io.Writer, version string) { fmt.Fprintln(w, mark+"version "+version) }

// SSH runs the system's ssh with the user's configuration. It sets no option that concerns host keys
// or authentication.
type SSH struct {
	Config string // the configuration file; if empty, ssh's default
	// Password returns the password for sudo on a destination.
	Password func(destination string) (string, error)
}

func (s SSH) command(ctx context.Context, args ...string) *exec.Cmd {
	if s.Config != "" {
		args = append([]string{"-F", s.Config}, args...)
	}
	return exec.CommandContext(ctx, "ssh", args...)
}

// HostName returns the name or address to which ssh connects for a destination, such as an alias.
func (s SSH) HostName(ctx context.Context, destination string) (string, error) {
	var stderr bytes.Buffer
	cmd := s.command(ctx, "-G", "--", destination)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if errors.Is(err, exec.ErrNotFound) {
		return "", hint.Add(errors.New("ssh is not installed"), "install the OpenSSH client")
	}
	if err != nil {
		return "", fmt.Errorf("read the SSH configuration: %w: %s", err, bytes.TrimSpace(stderr.Bytes()))
	}
	for line := range strings.Lines(string(out)) {
		if name, ok := strings.CutPrefix(line, "hostname "); ok {
			return strings.TrimSpace(name), nil
		}
	}
	return "", errors.New("read the SSH configuration: 'ssh -G' prints no host name")
}

// Session is an SSH session that runs as root, and waits for a program.
type Session struct {
	// Machine is the operating system and the processor as uname prints them, such as "Linux x86_64".
	Machine string

	in  io.WriteCloser
	out *bufio.Reader
	end func() error
}

// Dial logs in and becomes root. ssh may ask questions on the terminal until Dial returns. The
// session ends with ctx.
func (s SSH) Dial(ctx context.Context, destination string) (*Session, error) {
	session, err := s.start(ctx, destination)
	if err != nil {
		return nil, fmt.Errorf("run ssh: %w", err)
	}
	line, err := session.readLine()
	if line == "password" {
		password, failed := s.Password(destination)
		if failed != nil {
			session.Close()
			return nil, failed
		}
		fmt.Fprintf(session.in, "%s\n%[1]s\n", password) // the next read reports an error
		line, err = session.readLine()
	}
	if err != nil {
		return nil, hint.Add(err, "check that this works: ssh "+display.ShellWord(destination)+" sudo true")
	}
	session.Machine = strings.TrimPrefix(line, "machine ")
	return session, nil
}

func (s SSH) start(ctx context.Context, destination string) (*Session, error) {
	ctx, kill := context.WithCancel(ctx)
	cmd := s.command(ctx, "-T", "-o", "RemoteCommand=none", "-o", "ConnectTimeout=20", "-o", "ServerAliveInterval=15", "--", destination,
		"sh -c '"+becomeRoot+"' sh '"+runProgram+"'")
	var stderr tail
	cmd.Stderr = &stderr
	cmd.WaitDelay = exitWait
	in, noInput := cmd.StdinPipe()
	out, noOutput := cmd.StdoutPipe()
	if err := errors.Join(noInput, noOutput, cmd.Start()); err != nil {
		kill()
		return nil, err
	}
	end := sync.OnceValue(func() error {
		defer kill()
		_ = in.Close()
		defer time.AfterFunc(exitWait, kill).Stop()
		err := cmd.Wait()
		if text := strings.Join(strings.Fields(string(stderr)), " "); text != "" {
			return errors.New(text)
		}
		return err
	})
	return &Session{in: in, out: bufio.NewReader(out), end: end}, nil
}

// readLine returns the next line of the scripts, without its mark. After an error, the session has
// ended.
func (s *Session) readLine() (string, error) {
	for read := 0; read < maxNoise; {
		line, err := s.out.ReadSlice('\n')
		read += len(line)
		if text, ok := bytes.CutPrefix(line, []byte(mark)); ok && err == nil {
			return string(bytes.TrimSpace(text)), nil
		}
		if err != nil && !errors.Is(err, bufio.ErrBufferFull) {
			break
		}
	}
	if err := s.end(); err != nil {
		return "", err
	}
	return "", errors.New("the SSH session ended without a response")
}

// Start copies a program to the machine, and runs it with arguments that need no quoting. It returns
// the link to the program, and the version that it has announced.
func (s *Session) Start(ctx context.Context, program []byte, arguments string) (c *Conn, version string, err error) {
	// The next read reports the reason why a write has failed.
	fmt.Fprintf(s.in, "%s%d %s\n", mark, len(program), arguments)
	_, _ = s.in.Write(program)
	line, err := s.readLine()
	if err != nil {
		return nil, "", fmt.Errorf("start the program: %w", err)
	}
	return NewConn(ctx, s.out, s.in, s.end), strings.TrimPrefix(line, "version "), nil
}

// Close ends the session.
func (s *Session) Close() { _ = s.end() }

// tail keeps the end of a stream.
type tail []byte

func (t *tail) Write(b []byte) (int, error) {
	*t = append(*t, b...)
	*t = (*t)[max(len(*t)-maxErrors, 0):]
	return len(b), nil
}
