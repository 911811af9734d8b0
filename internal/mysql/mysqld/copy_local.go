package mysqld

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/platform/retry"
)

// CopyTo clones the running server's data for a second server on this machine, which has the given
// configuration and no data yet. The function clone fills a new directory; see CloneLocal. If this server
// has a Config.KeyDir, the second needs another one.
func (c *Clones) CopyTo(second Config, clone func(dir string) error) error {
	if err := os.MkdirAll(second.Dir, 0o750); err != nil {
		return fmt.Errorf("create directory: %w", err)
	}
	data := second.path(dataName)
	if err := clone(data); err != nil {
		return err
	}
	if err := c.cfg.copyKeys(data); err != nil {
		return err
	}
	if err := second.AddKeys(c.encryption.DataKeys()); err != nil {
		return err
	}
	return second.MarkData(data)
}

// Imitate makes the server want the same time zone and options as another one, except for the sizes and the
// paths in its own Config. They take effect at the next start, or when Apply is called.
func (o *Options) Imitate(first *Options) {
	first.mu.Lock()
	defer first.mu.Unlock()
	o.mu.Lock()
	defer o.mu.Unlock()
	o.options = first.options // these maps are replaced, and never modified
	o.forAll = first.forAll
	o.pinned = first.applied.startup()
	o.zone = first.applied.zone
	o.keepsLoggedCascades = first.keepsLoggedCascades
}

// Throttle limits the rate of a local clone.
type Throttle struct {
	// Wait blocks until some more bytes may be copied. It must return at once when the clone's context has ended.
	Wait func(bytes int)
	// Rate is the limit in bytes per second for a clone that cannot use Wait.
	Rate int64
}

// CloneLocal makes the server clone its data into a directory, which it replaces. The server stays online.
//
// The server is its own donor, through a connection that the agent throttles. MySQL's own throttle lets
// CLONE LOCAL write hundreds of megabytes at full speed, so that statement is only the fallback for a
// server that cannot be a donor, for example because max_allowed_packet is below 2 MiB.
func (c *Clones) CloneLocal(ctx context.Context, dir string, t Throttle) error {
	if err := os.RemoveAll(dir); err != nil {
		return fmt.Errorf("clone the data: %w", err)
	}
	err := c.cloneSelf(ctx, dir, t.Wait)
	if err != nil && ctx.Err() != nil {
		return fmt.Errorf("clone the data: %w", context.Cause(ctx))
	}
	_, refused := errors.AsType[*mysql.MySQLError](err)
	if !refused || os.RemoveAll(dir) != nil {
		return err
	}
	c.cfg.Logger.Warn("the rate of the copy is limited less exactly", "error", err)
	const setLimit = "SET GLOBAL clone_max_data_bandwidth = "
	if err := c.Exec(ctx, "limit the rate of the clone", setLimit+"?", max(1, t.Rate>>20)); err != nil {
		return err
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), sqladmin.CleanupTimeout)
		defer cancel()
		_ = c.Exec(ctx, "reset the rate of clones", setLimit+"DEFAULT") // if the limit stays, it equals that of a donor
	}()
	return c.clone(ctx, "CLONE LOCAL DATA DIRECTORY = ?", dir)
}

func (c *Clones) cloneSelf(ctx context.Context, dir string, wait func(bytes int)) error {
	user, password := c.Agent()
	if err := c.TestLogin(ctx, user, password); err != nil { // see PrepareDonor
		return err
	}
	if err := c.Exec(ctx, "keep the clone from resuming", "SET GLOBAL clone_donor_timeout_after_network_failure = 0"); err != nil {
		return err
	}
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return fmt.Errorf("listen for the clone: %w", err)
	}
	// A KILL of the recipient can deadlock the server while the clone's connections are open. The end of ctx
	// therefore closes them instead, and the statement is killed only if it goes on.
	open, end := context.WithCancel(ctx)
	running, kill := context.WithCancel(context.WithoutCancel(ctx))
	defer kill()
	context.AfterFunc(open, func() {
		_ = retry.Sleep(running, sqladmin.CleanupTimeout)
		kill()
	})
	var wg sync.WaitGroup
	defer c.awaitOwnDonor(ctx)
	defer wg.Wait()
	defer end()
	defer ln.Close()
	wg.Go(func() {
		for {
			recipient, err := ln.Accept()
			if err != nil {
				return
			}
			wg.Go(func() { c.forwardToSelf(open, recipient, wait) })
		}
	})
	return c.cloneInstance(running, Donor{Host: "127.0.0.1", Port: ln.Addr().(*net.TCPAddr).Port, Password: password}, user, dir)
}

// awaitOwnDonor waits for the end of the donor's sessions of an interrupted local clone, which would block the next clone.
func (c *Clones) awaitOwnDonor(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), sqladmin.CleanupTimeout)
	defer cancel()
	const find = "SELECT IFNULL(MAX(id), 0) FROM information_schema.processlist WHERE command = 'clone' AND user = '" + sqladmin.AgentUser + "'"
	_ = retry.Until(ctx, 50*time.Millisecond, func() bool { // after a timeout, the next clone fails and is repeated
		var id uint64
		return c.QueryRow(ctx, "find the donor's sessions", find, &id) != nil || id == 0
	})
}

// forwardToSelf connects a recipient to the server's socket. The CLONE statement reports any failure.
func (c *Clones) forwardToSelf(ctx context.Context, recipient net.Conn, wait func(bytes int)) {
	defer recipient.Close()
	var d net.Dialer
	donor, err := d.DialContext(ctx, "unix", c.Socket())
	if err != nil {
		return
	}
	defer donor.Close()
	defer context.AfterFunc(ctx, func() { _ = recipient.Close() })()
	go func() {
		defer donor.Close()
		_, _ = io.Copy(donor, recipient)
	}()
	buf := make([]byte, 256<<10)
	for {
		n, err := donor.Read(buf)
		if err != nil {
			return
		}
		wait(n)
		if _, err := recipient.Write(buf[:n]); err != nil {
			return
		}
	}
}
