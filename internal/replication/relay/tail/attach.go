package tail

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/mysql/client"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/mysql/semisync"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/socket"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/relay"
)

// loginTimeout limits the connection setup before the dump. A server that takes longer is
// considered unreachable.
const loginTimeout = 10 * time.Second

// tailBuffer is the size of the buffer from which events are read.
const tailBuffer = 128 << 10

// heartbeatPeriod is the interval, in nanoseconds, at which an idle master sends heartbeat events
// to the Tail. The Tail does not need them to detect failures, because a Unix socket does not fail
// silently.
const heartbeatPeriod = 10_000_000_000

// attach connects to the master and reads its binary log until the connection ends. It reports
// whether the binary log dump was started.
func (t *Tail) attach(ctx context.Context) (connected bool, err error) {
	dialer := net.Dialer{Timeout: loginTimeout}
	conn, err := dialer.DialContext(ctx, "unix", t.o.Socket)
	if err != nil {
		return false, fmt.Errorf("connect to server: %w", err)
	}
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	defer stop()

	c := client.New(socket.Wrap(conn), client.Options{ReadBuffer: tailBuffer, Secure: true})
	_ = conn.SetDeadline(time.Now().Add(loginTimeout))
	if err := t.checkSameProcess(conn.(*net.UnixConn)); err != nil {
		return false, err
	}
	login := client.Config{User: t.o.User, Password: t.o.Password, Collation: wire.CharsetUTF8MB4, PacketLimit: 1 << 24}
	if err := c.Handshake(login); err != nil {
		return false, fmt.Errorf("log in as %s: %w", t.o.User, err)
	}
	executed, err := t.inspect(ctx, c)
	if err != nil {
		return false, err
	}
	if err := t.requestDump(c, executed); err != nil {
		return false, err
	}
	_ = conn.SetDeadline(time.Time{})
	return t.follow(ctx, c)
}

// follow reads binary log events and sends acknowledgements, until reading or sending fails.
func (t *Tail) follow(ctx context.Context, c *client.Conn) (attached bool, err error) {
	s := newStream(ctx, t, c.NetConn(), c.Reader())
	if err := s.first(); err != nil {
		return false, err
	}
	t.attached()
	t.logger.Info("tail_attached", "socket", t.o.Socket, "epoch", t.o.Epoch)
	group, ctx := errgroup.WithContext(ctx)
	stop := context.AfterFunc(ctx, func() { _ = c.NetConn().Close() })
	defer stop()
	group.Go(s.run)
	group.Go(func() error {
		var out []byte
		return t.acknowledge(ctx, func(p semisync.Position) error {
			out = semisync.AppendAck(append(out[:0], 0, 0, 0, 0), p)
			n := len(out) - wire.HeaderSize
			out[0], out[1] = byte(n), byte(n>>8)
			if _, err := c.NetConn().Write(out); err != nil {
				return fmt.Errorf("acknowledge %v: %w", p, err)
			}
			return nil
		})
	})
	return true, group.Wait()
}

// checkSameProcess verifies that the socket still belongs to the mysqld process that this Tail
// first connected to. A new process would have a different binary log, in which the Tail's saved
// positions are invalid. A new process could also reuse a GTID for another transaction.
func (t *Tail) checkSameProcess(conn *net.UnixConn) error {
	raw, err := conn.SyscallConn()
	if err != nil {
		return fmt.Errorf("get the server's process ID: %w", err)
	}
	var cred *unix.Ucred
	var credErr error
	if err := raw.Control(func(fd uintptr) {
		cred, credErr = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED)
	}); err != nil {
		return fmt.Errorf("get the server's process ID: %w", err)
	}
	if credErr != nil {
		return fmt.Errorf("get the server's process ID: %w", credErr)
	}
	if t.pid != 0 && t.pid != cred.Pid {
		return fmt.Errorf("process %d listens instead of %d: %w", cred.Pid, t.pid, ErrServerGone)
	}
	t.pid = cred.Pid
	return nil
}

// settings lists the values that a master's system variables must have, each with a hint for the
// operator. As an exception, rpl_semi_sync_source_enabled may be OFF while super_read_only is ON.
// The node can thus connect the Tail first and enable semi-sync afterward. In that order, mysqld
// receives the Tail's acknowledgements without delay.
var settings = []struct{ variable, or, want, hint string }{
	{"gtid_mode", "", "ON", "every transaction needs a GTID"},
	{"binlog_checksum", "", "CRC32", "events are stored and served with their checksums"},
	{"rpl_semi_sync_source_enabled", " OR @@GLOBAL.super_read_only", "1", "commits would not wait for the log"},
	{"rpl_semi_sync_source_wait_point", "", "AFTER_SYNC", "other sessions would see a transaction before it is chosen"},
	{"rpl_semi_sync_source_wait_no_replica", "", "1", "commits would not wait while the agent reconnects"},
	{"rpl_semi_sync_source_timeout", "", "18446744073709551615", "commits would stop waiting after that many milliseconds"},
}

// inspect checks the server and returns its gtid_executed. It rejects the server if the server's
// settings could lose commits, or if the server has transactions that are not in the log.
//
// A transaction enters gtid_executed only after the Tail has acknowledged it, which happens after
// it is chosen. The returned set thus excludes every commit that is still waiting for an
// acknowledgement, and a dump request with this set makes the server send those commits.
func (t *Tail) inspect(ctx context.Context, c *client.Conn) (*gtid.Set, error) {
	sql := "SELECT @@GLOBAL.gtid_executed"
	for _, s := range settings {
		sql += ", @@GLOBAL." + s.variable + s.or
	}
	row, err := c.QueryRow(sql)
	if err != nil {
		var e *wire.Error
		if errors.As(err, &e) && e.Code == wire.CodeUnknownVariable {
			return nil, fmt.Errorf("%w: %w (load the plugin semisync_source)", ErrUnsuitableMaster, err)
		}
		return nil, fmt.Errorf("inspect server: %w", err)
	}
	for i, s := range settings {
		if row[i+1] != s.want {
			return nil, fmt.Errorf("%w: %s is %q, want %q: %s", ErrUnsuitableMaster, s.variable, row[i+1], s.want, s.hint)
		}
	}
	executed, err := gtid.ParseSet(row[0])
	if err != nil {
		return nil, fmt.Errorf("inspect server: %w", err)
	}
	extra := executed.Minus(t.before)
	extra.Subtract(t.proposed)
	harmless, err := t.o.Errant.Harmless(ctx, extra)
	if err != nil {
		return nil, err
	}
	extra.Subtract(harmless)
	if !extra.Empty() {
		return nil, fmt.Errorf("%w: %s", ErrDiverged, extra.Abbreviated())
	}
	lacks := t.before.Minus(executed)
	if !lacks.Empty() {
		return nil, fmt.Errorf("%w: it lacks %s from the log and would reuse these GTIDs", ErrUnsuitableMaster, lacks.Abbreviated())
	}
	return executed, t.proposeEmpty(harmless)
}

// requestDump registers as a semi-synchronous replica and requests all transactions that are not in
// the given GTID set.
func (t *Tail) requestDump(c *client.Conn, executed *gtid.Set) error {
	for _, sql := range []string{
		fmt.Sprintf("SET @source_heartbeat_period = %d, @master_heartbeat_period = %[1]d", heartbeatPeriod),
		"SET @source_binlog_checksum = 'CRC32', @master_binlog_checksum = 'CRC32'",
		fmt.Sprintf("SET @replica_uuid = '%s', @slave_uuid = '%[1]s'", t.o.ReplicaUUID),
		"SET @rpl_semi_sync_replica = 1, @rpl_semi_sync_slave = 1",
	} {
		if err := c.Exec(sql); err != nil {
			return fmt.Errorf("prepare dump: %w", err)
		}
	}
	le := binary.LittleEndian
	b := le.AppendUint32([]byte{wire.ComRegisterReplica}, t.o.ReplicaID)
	b = append(b, 0, 0, 0, 0, 0)          // no host, user, password; port 0
	b = append(b, 0, 0, 0, 0, 0, 0, 0, 0) // rank, source's id
	if err := c.Do(b); err != nil {
		return fmt.Errorf("register as replica: %w", err)
	}
	return c.Send(relay.AppendDumpRequest(nil, t.o.ReplicaID, executed))
}

// proposeEmpty adds an empty transaction to the log for each GTID in the set. These are the errant
// GTIDs that the master's mysqld created earlier, while it was a follower.
func (t *Tail) proposeEmpty(set *gtid.Set) error {
	var bl entry.Builder
	flush := func() error {
		if !bl.Started() {
			return nil
		}
		size := bl.Len()
		data := bl.Finish()
		return t.propose(data, bl.Txns(), semisync.Position{}, size)
	}
	for g := range set.All() {
		events := queryevent.EmptyTransaction(g, t.o.ReplicaID, time.Now(), 0)
		if !bl.Started() {
			bl.Start(t.o.Epoch, t.o.Node, len(events))
		}
		bl.Append(events)
		bl.EndTxn(entry.Txn{GTID: g, Size: uint64(len(events))})
		t.proposed.Add(g)
		if bl.Len() >= t.o.GroupSize {
			if err := flush(); err != nil {
				return err
			}
		}
	}
	return flush()
}
