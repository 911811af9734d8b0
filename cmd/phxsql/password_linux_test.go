package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/harness/testenv"
)

// openTerminal returns the two ends of a new pseudoterminal.
func openTerminal(t *testing.T) (keyboard, terminal *os.File) {
	keyboard, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	number, err := unix.IoctlGetUint32(int(keyboard.Fd()), unix.TIOCGPTN)
	if err := errors.Join(err, unix.IoctlSetPointerInt(int(keyboard.Fd()), unix.TIOCSPTLCK, 0)); err != nil {
		t.Fatal(err)
	}
	if terminal, err = os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = errors.Join(keyboard.Close(), terminal.Close()) })
	return keyboard, terminal
}

func TestPasswordPromptRestoresEcho(t *testing.T) {
	for name, want := range map[string]string{"answered": " a é ", "interrupted": ""} {
		t.Run(name, func(t *testing.T) {
			keyboard, terminal := openTerminal(t)
			echoes := func() bool {
				state, err := unix.IoctlGetTermios(int(terminal.Fd()), unix.TCGETS)
				return err == nil && state.Lflag&unix.ECHO != 0
			}
			ctx, interrupt := context.WithCancel(t.Context()) // main cancels its context on Ctrl-C
			defer interrupt()
			answer := make(chan string, 1)
			go func() {
				password, err := askPassword(ctx, stdio{terminal, io.Discard, io.Discard}, "password: ")
				answer <- fmt.Sprint(password, err != nil)
			}()
			testenv.Eventually(t, "the end of the echo", func() bool { return !echoes() })
			if want == "" {
				interrupt()
			} else {
				fmt.Fprint(keyboard, want+"\r")
			}
			if got := <-answer; got != fmt.Sprint(want, want == "") || !echoes() {
				t.Errorf("the answer and its failure are %q, and the echo is %t", got, echoes())
			}
		})
	}
}
