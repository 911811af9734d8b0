// Command phxsql is the single PhxSQL executable. It runs a cluster node ("server"), and provides
// the commands that create, monitor and administer a cluster through the admin API.
//
// Exit codes: 0 success; 1 refused or failed; 2 usage or configuration error; 3 no node is
// reachable; 4 a check has found a problem, as in "status --exit-code" or "orphans". "drill" has
// its own exit codes, and "engine exec" returns the exit code of the program that it runs.
package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"github.com/phxsql/phxsql/internal/mysql/clientaddr"
)

func main() {
	clientaddr.Launch()
	if err := hideToken(os.Args); err != nil {
		printError(os.Stderr, err) // continue despite the error: the token still works, but stays visible in the process list
	}
	stopSignals := []os.Signal{os.Interrupt, syscall.SIGTERM}
	if !signal.Ignored(syscall.SIGHUP) { // under nohup, SIGHUP must stay ignored
		stopSignals = append(stopSignals, syscall.SIGHUP)
	}
	ctx, stop := signal.NotifyContext(context.Background(), stopSignals...)
	// The first signal starts a graceful shutdown; a second one terminates the process.
	context.AfterFunc(ctx, stop)
	code := run(ctx, os.Args[1:], stdio{os.Stdin, os.Stdout, os.Stderr})
	stop()
	os.Exit(code)
}
