package demo

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/console"
	"github.com/phxsql/phxsql/internal/lab/launch"
	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/internal/platform/display"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/retry"
)

// startTimeout is how long the nodes may take to become ready. The first start also initializes
// each node's database.
const startTimeout = 3 * time.Minute

// progressInterval is how often a long wait for the nodes prints what it is waiting for.
const progressInterval = 10 * time.Second

// clientUser is the MySQL account that a demo creates.
const clientUser = "demo"

// Options configure a run of the demo.
type Options struct {
	Layout Layout
	// Program is the phxsql binary.
	Program string
	// Logf prints a message for the user.
	Logf func(format string, args ...any)
	// Load enables a small sample workload.
	Load bool
	// Ready is called once, when all nodes are serving clients. It receives the status and a link
	// to the web console.
	Ready func(st api.Status, link string)
}

// Prepare locates the MySQL installation and writes the nodes' files. It changes nothing if the
// demo is already running or cannot run.
func Prepare(ctx context.Context, o Options) error {
	k, err := o.claim()
	if err != nil {
		return err
	}
	defer k.release()
	return prepare(ctx, o)
}

// claim takes the lock of the demo's directory. For a new demo, it first checks that the directory
// is empty and the ports are free. A new demo that fails these checks therefore leaves no files
// behind.
func (o Options) claim() (*lock, error) {
	if !Exists(o.Layout.Dir) {
		if err := o.Layout.mustBeEmpty(); err != nil {
			return nil, err
		}
		if err := o.Layout.checkPorts(); err != nil {
			return nil, err
		}
	}
	return o.Layout.takeLock()
}

// readyFile is the name of a file that signals that the demo has started. The demo's process writes
// the URL of the web console to it. Detach waits for this file rather than for the nodes, because
// the nodes start serving before the demo's MySQL account exists.
const readyFile = "runner.ready"

func prepare(ctx context.Context, o Options) error {
	l := o.Layout
	if err := l.checkPorts(); err != nil {
		return err
	}
	if err := l.write(); err != nil {
		return err
	}
	if err := os.RemoveAll(l.path(readyFile)); err != nil {
		return err
	}
	if err := l.checkMachine(); err != nil {
		return err
	}
	engine := install.Options{Progress: func(line string) { o.Logf("%s", line) }}
	if c, err := l.Config(1); err == nil && os.Getenv(install.EnvBasedir) == "" {
		engine.Series = c.Series() // an existing demo keeps its series
	}
	in, err := install.Ensure(ctx, engine)
	if err != nil {
		return err
	}
	o.Logf("engine: %s", in)
	return in.WriteWrapper(l.path("mysql-client"), "mysql")
}

// Run starts the nodes, initializes the cluster on the first run, and keeps the nodes running until
// ctx ends.
func Run(ctx context.Context, o Options) error {
	k, err := o.claim()
	if err != nil {
		return err
	}
	defer k.release()
	if err := prepare(ctx, o); err != nil {
		return err
	}
	run, cancel := context.WithCancel(ctx)
	defer cancel()
	s := &supervisor{l: o.Layout, program: o.Program, logf: o.Logf, pause: restartAfter}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		s.run(run)
	}()
	var background sync.WaitGroup
	defer background.Wait()
	err = bringUp(run, o, &background)
	if err == nil {
		select {
		case <-ctx.Done():
		case <-ended:
			err = hint.Add(errors.New("all nodes have exited"), "see "+o.Layout.path("node*.log"))
		}
	}
	if ctx.Err() != nil {
		err = nil // the user stopped the demo
		o.Logf("stopping all nodes")
	}
	cancel()
	<-ended
	return err
}

// Detach starts a background process that runs the demo, and waits until the demo is ready. That
// process is the same program with the given arguments, and logs to runner.log.
func Detach(ctx context.Context, o Options, args []string) error {
	if err := Prepare(ctx, o); err != nil {
		return err
	}
	path := o.Layout.path("runner.log")
	log, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return fmt.Errorf("open demo log: %w", err)
	}
	defer log.Close()
	cmd := exec.Command(o.Program, args...)
	cmd.Stdout, cmd.Stderr = log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start the demo's runner: %w", err)
	}
	exited := make(chan error, 1)
	go func() { exited <- cmd.Wait() }()
	wait, cancel := context.WithCancel(ctx)
	defer cancel()
	up := make(chan error, 1)
	go func() {
		st, err := waitServing(wait, o, true)
		var link string
		if err == nil {
			link, err = waitReady(wait, o.Layout)
		}
		if err == nil {
			o.Ready(st, link)
		}
		up <- err
	}()
	select {
	case err := <-up:
		if err != nil {
			_ = cmd.Process.Signal(syscall.SIGTERM)
			_ = <-exited // ignore the exit status, because the startup error is more informative
		}
		return err
	case err := <-exited:
		return hint.Add(fmt.Errorf("the demo's runner exited: %w", cmp.Or(err, errors.New("exit status 0"))), "see "+path)
	}
}

// waitReady waits until the background process has written readyFile, and returns the console link
// from that file. If the process fails to start the demo, the file never appears. The wait still
// ends, because the caller, Detach, cancels ctx when the process exits.
func waitReady(ctx context.Context, l Layout) (link string, err error) {
	for {
		b, err := os.ReadFile(l.path(readyFile))
		if link, complete := strings.CutSuffix(string(b), "\n"); complete || (err != nil && !errors.Is(err, fs.ErrNotExist)) {
			return link, err
		}
		if err := retry.Sleep(ctx, 20*time.Millisecond); err != nil {
			return "", err
		}
	}
}

// bringUp waits for the nodes, initializes the cluster if it does not exist yet, and calls
// Options.Ready. The console and the workload then run in the background until ctx ends.
func bringUp(ctx context.Context, o Options, background *sync.WaitGroup) error {
	st, err := waitServing(ctx, o, false)
	if err != nil {
		return err
	}
	if st.Cluster == "" {
		o.Logf("initializing the cluster")
		if err := initCluster(ctx, o); err != nil {
			return hint.Add(err, o.Layout.startHint())
		}
		if st, err = waitServing(ctx, o, true); err != nil {
			return err
		}
	}
	link, err := serveConsole(ctx, o, background)
	if err == nil && o.Load {
		err = startLoad(ctx, o.Layout, background)
	}
	if err == nil {
		err = os.WriteFile(o.Layout.path(readyFile), []byte(link+"\n"), 0o600)
	}
	if err == nil {
		o.Ready(st, link)
	}
	return err
}

// serveConsole serves the web console on a free port, and returns its link.
func serveConsole(ctx context.Context, o Options, background *sync.WaitGroup) (string, error) {
	clients, err := launch.Connect(o.Layout.SecretPath(), o.Layout.nodes())
	if err != nil {
		return "", err
	}
	clients.Any.By = "demo console"
	g, err := console.Listen(0, clients.Any)
	if err != nil {
		return "", err
	}
	background.Go(func() {
		defer clients.Close()
		if err := g.Serve(ctx); err != nil {
			o.Logf("%v", err)
		}
	})
	return g.Link(), nil
}

// waitServing waits until every node is serving clients, and returns the cluster's status. If the
// argument named cluster is false, it also accepts a cluster that is not initialized yet, as soon
// as all nodes respond. Meanwhile, waitServing periodically prints what it is waiting for.
func waitServing(ctx context.Context, o Options, cluster bool) (api.Status, error) {
	l := o.Layout
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	clients, err := launch.Connect(l.SecretPath(), l.nodes())
	if err != nil {
		return api.Status{}, err
	}
	defer clients.Close()
	tick := time.NewTicker(200 * time.Millisecond)
	defer tick.Stop()
	why, reported := "the nodes have not responded yet", time.Now()
	for {
		st, missing := poll(ctx, clients.Each, cluster, !cluster && l.pendingPassword() != "")
		if missing == "" {
			return st, nil
		}
		if ctx.Err() == nil {
			why = missing
			if time.Since(reported) > progressInterval {
				reported = time.Now()
				o.Logf("waiting: %s", why)
			}
		}
		select {
		case <-ctx.Done():
			if errors.Is(ctx.Err(), context.Canceled) {
				return api.Status{}, ctx.Err()
			}
			return api.Status{}, hint.Add(fmt.Errorf("the cluster is not ready after %v: %s", startTimeout, why), l.startHint())
		case <-tick.C:
		}
	}
}

// poll queries every node, and returns the reason why the cluster is not ready, or "". If the cluster's
// creation is unfinished, all nodes count as blank.
func poll(ctx context.Context, each []*api.Client, cluster, unfinished bool) (api.Status, string) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	var last api.Status
	blank := 0
	for i, c := range each {
		st, err := c.Status(ctx)
		if err != nil {
			return last, fmt.Sprintf("node%d: %v", i+1, err)
		}
		if st.Cluster == "" || unfinished {
			blank++
			continue
		}
		if _, err := launch.Serving(st.Members); err != nil && !isStandby(st) {
			return last, fmt.Sprintf("node%d reports: %v", i+1, err)
		}
		last = st
	}
	switch {
	case blank == 0, blank == len(each) && !cluster:
		return last, ""
	case blank == len(each):
		return last, "the cluster is not initialized yet"
	}
	return last, fmt.Sprintf("%d of the nodes have not joined the cluster", blank)
}

// isStandby reports whether all members run as part of a standby cluster or an import, which has no
// master.
func isStandby(st api.Status) bool {
	return st.HasSource() && !slices.ContainsFunc(st.Members, func(m api.MemberStatus) bool {
		return m.State != api.StateFollower && m.State != api.StateWitness
	})
}

// initCluster creates the cluster and the demo's MySQL account. It stores the password in a file
// that only the current user can read. The password is stored first, so that it is known even if
// the response to the initialization request is lost.
func initCluster(ctx context.Context, o Options) error {
	l := o.Layout
	password := cmp.Or(l.pendingPassword(), rand.Text())
	if err := errors.Join(os.WriteFile(l.path(creatingFile), []byte(password), 0o600), l.writeClient(password)); err != nil {
		return err
	}
	clients, err := launch.Connect(l.SecretPath(), l.nodes())
	if err != nil {
		return err
	}
	defer clients.Close()
	_, err = api.InitCluster.Call(ctx, clients.Each[0], api.InitRequest{Members: launch.Members(l.nodes()), User: clientUser, Password: password})
	if refusal, ok := errors.AsType[*api.Error](err); err != nil && (!ok || refusal.Name != "not_blank") { // an earlier run may have finished
		return fmt.Errorf("create cluster: %w", err)
	}
	return os.Remove(l.path(creatingFile))
}

// creatingFile holds the account's password until the cluster and the account exist.
const creatingFile = "creating"

// pendingPassword returns the password of an unfinished creation, or "".
func (l Layout) pendingPassword() string {
	password, _ := os.ReadFile(l.path(creatingFile))
	return string(password)
}

func (l Layout) startHint() string {
	return "see " + l.path("node*.log") + "; repeat the command, or delete the demo and its data with 'phxsql demo clean'"
}

func (l Layout) writeClient(password string) error {
	text := fmt.Sprintf("[client]\nhost = 127.0.0.1\nport = %d\nuser = %s\npassword = %s\n", l.RWPort(1), clientUser, password)
	if err := os.WriteFile(l.ClientPath(), []byte(text), 0o600); err != nil {
		return fmt.Errorf("write client option file: %w", err)
	}
	script := fmt.Sprintf("#!/bin/sh\nexec %s --defaults-file=%s \"$@\"\n", display.ShellWord(l.path("mysql-client")), display.ShellWord(l.ClientPath()))
	if err := os.WriteFile(l.MySQLPath(), []byte(script), 0o700); err != nil {
		return fmt.Errorf("write client script: %w", err)
	}
	return nil
}

// Exists reports whether dir contains a demo.
func Exists(dir string) bool {
	_, err := Load(dir)
	return !errors.Is(err, fs.ErrNotExist)
}
