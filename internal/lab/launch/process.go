package launch

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"syscall"
)

// Command describes a long-running process, such as "phxsql server".
type Command struct {
	Program string
	Args    []string
	Env     []string // variables that the child process gets in addition to the caller's environment
	LogFile string   // file to which the process's output is appended
	// ParentDeath is the signal that the child process receives if the calling process dies. The
	// default is SIGKILL, which also ends a paused process.
	ParentDeath syscall.Signal
	// Redirect, if not nil, intercepts the process's output. It receives the opened LogFile. It
	// returns the file to which the process writes instead, and a cleanup function that is called
	// after the process has exited.
	Redirect func(log io.Writer) (output *os.File, finish func(), err error)
	// Within, if not nil, wraps the start of the process, for example to enter a network namespace.
	// It must call its argument on the current thread.
	Within func(start func() error) error
}

// Process is a started Command. It is safe for concurrent use.
type Process struct {
	cmd    *exec.Cmd
	exited chan struct{}
}

// Start starts a process in a new process group. Ctrl-C in a terminal therefore reaches only the
// caller, which can then stop its child processes gracefully.
func Start(c Command) (*Process, error) {
	p := &Process{cmd: exec.Command(c.Program, c.Args...), exited: make(chan struct{})}
	p.cmd.Env = append(os.Environ(), c.Env...)
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: cmp.Or(c.ParentDeath, syscall.SIGKILL)}
	started := make(chan error)
	go func() {
		// Stay on this thread until the child exits. The kernel sends Command.ParentDeath to the
		// child as soon as the thread that started the child exits, even if this process keeps
		// running.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		defer close(p.exited)
		if err := p.run(c, started); err != nil {
			started <- err
		}
	}()
	if err := <-started; err != nil {
		return nil, err
	}
	return p, nil
}

// run starts the process, reports success by sending nil on the channel, and waits until the
// process has exited. It returns an error only if the process did not start.
func (p *Process) run(c Command, started chan<- error) error {
	output, err := os.OpenFile(c.LogFile, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer output.Close()
	if c.Redirect != nil {
		var finish func()
		if output, finish, err = c.Redirect(output); err != nil {
			return err
		}
		defer finish()
	}
	p.cmd.Stdout, p.cmd.Stderr = output, output
	if c.Within != nil {
		err = c.Within(p.cmd.Start)
	} else {
		err = p.cmd.Start()
	}
	if err != nil {
		return err
	}
	started <- nil
	_ = p.cmd.Wait() // ExitStatus reports the result
	return nil
}

// PID returns the process ID.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Exited returns a channel that is closed when the process has exited and its output is in the log.
func (p *Process) Exited() <-chan struct{} { return p.exited }

// Running reports whether the process is running. It returns false for a nil Process.
func (p *Process) Running() bool {
	if p == nil {
		return false
	}
	select {
	case <-p.exited:
		return false
	default:
		return true
	}
}

// ExitStatus waits until the process has exited, and describes how it ended, such as "signal:
// killed".
func (p *Process) ExitStatus() string {
	<-p.exited
	return p.cmd.ProcessState.String()
}

// Signal sends a signal. It returns os.ErrProcessDone if the process has exited.
func (p *Process) Signal(s os.Signal) error { return p.cmd.Process.Signal(s) }

// Stop sends SIGTERM, and waits until the process has exited or ctx ends.
func (p *Process) Stop(ctx context.Context) error {
	if err := p.Signal(syscall.SIGTERM); err != nil {
		return err
	}
	select {
	case <-p.exited:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("process %d is still running: %w", p.PID(), ctx.Err())
	}
}

// Kill kills the process if it is running, and waits until it has exited.
func (p *Process) Kill() {
	if p.Running() {
		_ = p.cmd.Process.Kill() // it may have exited meanwhile
		<-p.exited
	}
}
