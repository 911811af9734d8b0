package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/textfile"
)

// passwordSource holds the flags that specify where a command reads an account's password.
type passwordSource struct {
	file  string
	stdin bool
}

func (p *passwordSource) flags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&p.file, "password-file", "", "file with the account's password")
	cmd.Flags().BoolVar(&p.stdin, "password-stdin", false, "read the account's password from standard input")
}

// maxPassword is the maximum length of a password, in bytes.
const maxPassword = 1024

// read returns the password, or "" if neither --password-file nor --password-stdin is set. If the
// password comes from a file, surrounding white space is trimmed, because editors often add some.
// "--password-stdin < FILE" counts as a file too. To keep leading or trailing spaces, send the
// password through a pipe.
func (p *passwordSource) read(in io.Reader) (string, error) {
	switch {
	case p.file != "" && p.stdin:
		return "", hint.Usage("--password-file and --password-stdin are mutually exclusive", "")
	case p.file != "":
		f, err := os.Open(p.file)
		if err != nil {
			return "", fmt.Errorf("read password: %w", err)
		}
		defer f.Close()
		in = f
	case !p.stdin:
		return "", nil
	}
	b, err := io.ReadAll(io.LimitReader(in, 4*maxPassword))
	if err != nil {
		return "", fmt.Errorf("read password: %w", err)
	}
	text, err := textfile.DecodeExactly(b)
	text = strings.TrimRight(text, "\r\n")
	if p.file != "" || isRegularFile(in) {
		text = textfile.Trim(text)
	}
	switch {
	case err != nil || !utf8.ValidString(text) || strings.Contains(text, "\x00"):
		return "", hint.Usage("the password is not UTF-8 text", "save it as UTF-8")
	case text == "" || len(text) > maxPassword || len(b) == 4*maxPassword || strings.ContainsAny(text, "\r\n"):
		return "", hint.Usage("the password is empty, too long, or more than one line", "")
	}
	return text, nil
}

func isRegularFile(r io.Reader) bool {
	f, ok := r.(*os.File)
	if !ok {
		return false
	}
	info, err := f.Stat()
	return err == nil && info.Mode().IsRegular()
}

// askPassword prompts for a password with terminal echo disabled. It returns "" if standard input
// is not a terminal.
func askPassword(ctx context.Context, io stdio, prompt string) (string, error) {
	f, ok := io.in.(*os.File)
	if !ok || !isTerminal(f) {
		return "", nil
	}
	fd := int(f.Fd())
	state, err := term.GetState(fd)
	if err != nil {
		return "", fmt.Errorf("hide the password: %w", err)
	}
	defer fmt.Fprintln(io.err)
	// After Ctrl-C, ReadPassword is still waiting for input, and has not restored the terminal.
	defer term.Restore(fd, state) //nolint:errcheck // nothing can be done about an error
	return awaitAnswer(ctx, io, prompt, func() (string, error) {
		password, err := term.ReadPassword(fd)
		return string(password), err
	})
}

// ask prints a prompt, and reads one line.
func ask(ctx context.Context, io stdio, prompt string) (string, error) {
	return awaitAnswer(ctx, io, prompt, func() (string, error) {
		line, err := bufio.NewReader(io.in).ReadString('\n')
		return strings.TrimRight(line, "\r\n"), err
	})
}

// awaitAnswer prints a prompt, and waits until read returns or ctx ends.
func awaitAnswer(ctx context.Context, io stdio, prompt string, read func() (string, error)) (string, error) {
	if err := context.Cause(ctx); err != nil {
		return "", err // read must not change the terminal after the caller has restored it
	}
	fmt.Fprint(io.err, prompt)
	type answer struct {
		line string
		err  error
	}
	answered := make(chan answer, 1)
	go func() { // if no input arrives, this goroutine runs until the process exits
		line, err := read()
		answered <- answer{line, err}
	}()
	select {
	case a := <-answered:
		return a.line, a.err
	case <-ctx.Done():
		return "", context.Cause(ctx)
	}
}
