package main

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"

	"github.com/phxsql/phxsql/internal/platform/proc"
)

// 'phxsql join' does not exit, but goes on to run the node, so a token on its command line would
// stay visible in the process list. To hide the token, the command immediately re-executes itself,
// and passes the token through a pipe.

// withoutToken replaces "--token TOKEN" in the arguments of a join command with "--token-file
// PATH". It returns the new arguments and the token. It returns found=false if the command is not a
// join, if --token does not occur exactly once, or if --token-file is already present.
func withoutToken(args []string, path string) (rest []string, token string, found bool) {
	if !slices.Contains(args, "join") {
		return nil, "", false
	}
	for i := 0; i < len(args); i++ {
		value, joined := strings.CutPrefix(args[i], "--token=")
		switch {
		case strings.HasPrefix(args[i], "--token-file"), found && (joined || args[i] == "--token"):
			return nil, "", false // the join command itself reports the conflicting flags
		case joined:
			token, found = value, true
			rest = append(rest, "--token-file", path)
		case args[i] == "--token" && i+1 < len(args):
			token, found = args[i+1], true
			rest = append(rest, "--token-file", path)
			i++
		default:
			rest = append(rest, args[i])
		}
	}
	return rest, token, found
}

// hideToken re-executes this program without the join token in its arguments, so that the token
// does not stay in the process list. It returns only if there is no token to hide, or on failure.
func hideToken(args []string) error {
	if _, _, found := withoutToken(args, ""); !found {
		return nil
	}
	program, err := os.Executable()
	if err != nil {
		return fmt.Errorf("hide token: %w", err)
	}
	var pipe [2]int
	if err := syscall.Pipe(pipe[:]); err != nil { // no close-on-exec flag, so the re-executed program inherits the pipe
		return fmt.Errorf("hide token: %w", err)
	}
	rest, token, _ := withoutToken(args, fmt.Sprintf("/dev/fd/%d", pipe[0]))
	if len(token) > maxPiped {
		return fmt.Errorf("hide token: it has %d bytes, the limit is %d", len(token), maxPiped)
	}
	if _, err := syscall.Write(pipe[1], []byte(token)); err != nil {
		return fmt.Errorf("hide token: %w", err)
	}
	if err := syscall.Close(pipe[1]); err != nil {
		return fmt.Errorf("hide token: %w", err)
	}
	return fmt.Errorf("hide token: %w", proc.Exec(program, rest, os.Environ()))
}

// maxPiped is the maximum length in bytes of a token that is passed through a pipe. Every pipe can
// hold this much, so writing the token does not block although nothing is reading yet.
const maxPiped = 4096
