package main

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"strings"
	"syscall"

	"github.com/go-sql-driver/mysql"
	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/test/bench/tpcc"
)

// peer says with what a row of the paired benchmark compares.
type peer uint8

const (
	firstSystem       peer = iota
	sameServerHAProxy      // HAProxy in front of the Unix socket of the same mysqld
	readWritePort          // the row measures the splitting port of the same node
)

// workload is a transaction of the paired benchmark. The benchmark has its own clients, because
// sysbench can neither pause nor run for less than a second.
type workload struct {
	peer       peer
	statements int // per transaction
	// reconnects is set if each transaction has its own connection. A bystander then runs point
	// selects in another session.
	reconnects bool
	run        func(*client) error
}

var pairedWorkloads = map[string]workload{
	"oltp_write_only":   {peer: firstSystem, statements: 6, run: (*client).writeOnly},
	"oltp_insert":       {peer: firstSystem, statements: 1, run: (*client).insert},
	"oltp_read_write":   {peer: firstSystem, statements: 20, run: (*client).readWrite},
	"oltp_point_select": {peer: firstSystem, statements: 1, run: (*client).pointSelect},
	tpccTest:            {peer: firstSystem, statements: 1, run: (*client).tpccTransaction},
	"select":            {peer: sameServerHAProxy, statements: 1, run: (*client).pointSelect},
	"split":             {peer: readWritePort, statements: 1, run: (*client).textSelect},
	"connect":           {peer: sameServerHAProxy, statements: 1, run: (*client).visit, reconnects: true},
}

// client is one session. It uses the driver without database/sql, to save CPU time.
type client struct {
	connector driver.Connector
	conn      driver.Conn
	prepared  map[tableStatement]driver.Stmt
	random    *rand.Rand
	terminal  *tpcc.Terminal // replaces conn in the row tpcc

	transactions int // completed so far

	tables, rows   int
	number, stride int // the client uses the rows whose ID minus 1 is number modulo stride, so it never waits for a lock
}

// tableStatement is a statement for one table. The text has %d in place of the table's number.
type tableStatement struct {
	text  string
	table int
}

func newClient(connector driver.Connector, s settings, number, stride int) *client {
	random := rand.New(rand.NewPCG(1, uint64(number)))
	return &client{connector: connector, random: random, tables: s.tables, rows: s.rows, number: number, stride: stride}
}

// clientConfig returns the driver's settings for an address of a system. On loopback, the connections come
// from an address that no member has, as those of applications do.
func clientConfig(sys system, addr string) *mysql.Config {
	cfg := mysql.NewConfig()
	_, _, cfg.User, cfg.Passwd = sys.address()
	cfg.Net = "tcp"
	cfg.Addr = strings.Replace(addr, memberHostName, loopback, 1)
	cfg.DBName = database
	cfg.CheckConnLiveness = false
	var dialer net.Dialer
	if strings.HasPrefix(cfg.Addr, "127.") {
		dialer.LocalAddr = &net.TCPAddr{IP: net.IPv4(127, 0, 0, 9)}
		dialer.Control = choosePortAtConnect
	}
	cfg.DialFunc = dialer.DialContext
	return cfg
}

// choosePortAtConnect lets a socket with a source address reuse ports that are in TIME_WAIT.
// Otherwise the search for a free port takes milliseconds, and hides the differences between targets.
func choosePortAtConnect(_, _ string, conn syscall.RawConn) error {
	var failed error
	err := conn.Control(func(fd uintptr) {
		failed = unix.SetsockoptInt(int(fd), unix.IPPROTO_IP, unix.IP_BIND_ADDRESS_NO_PORT, 1)
	})
	return errors.Join(err, failed)
}

func (c *client) connect() (err error) {
	c.prepared = map[tableStatement]driver.Stmt{}
	c.conn, err = c.connector.Connect(context.Background())
	return err
}

func (c *client) close() {
	if c.conn != nil {
		_ = c.conn.Close()
	}
	c.conn = nil
	if c.terminal != nil {
		c.terminal.Close()
	}
}

func (c *client) table() int { return 1 + c.random.IntN(c.tables) }

func (c *client) id() int64 { return int64(1 + c.number + c.stride*c.random.IntN(c.rows/c.stride)) }

// text returns a value as sysbench generates it: groups of 11 digits, separated by hyphens.
func (c *client) text(groups int) string {
	b := make([]byte, 12*groups-1)
	for i := range b {
		b[i] = '0' + byte(c.random.Uint32()%10)
		if i%12 == 11 {
			b[i] = '-'
		}
	}
	return string(b)
}

// execute runs a prepared statement, and reads its rows. It prepares the statement on first use.
func (c *client) execute(s tableStatement, values ...driver.Value) (err error) {
	statement := c.prepared[s]
	if statement == nil {
		if statement, err = c.conn.Prepare(fmt.Sprintf(s.text, s.table)); err != nil {
			return err
		}
		c.prepared[s] = statement
	}
	args := make([]driver.NamedValue, len(values))
	for i, v := range values {
		args[i] = driver.NamedValue{Ordinal: i + 1, Value: v}
	}
	return readRows(statement.(driver.StmtQueryContext).QueryContext(context.Background(), args))
}

func (c *client) query(text string) error {
	return readRows(c.conn.(driver.QueryerContext).QueryContext(context.Background(), text, nil))
}

func readRows(rows driver.Rows, err error) error {
	if err != nil {
		return err
	}
	values := make([]driver.Value, len(rows.Columns()))
	for err == nil {
		err = rows.Next(values)
	}
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return errors.Join(err, rows.Close())
}

// writeOnly runs the transaction of sysbench's oltp_write_only.
func (c *client) writeOnly() error {
	return errors.Join(c.query("BEGIN"), c.writes(), c.query("COMMIT"))
}

// readWrite runs the transaction of sysbench's oltp_read_write.
func (c *client) readWrite() error {
	return errors.Join(c.query("BEGIN"), c.reads(), c.writes(), c.query("COMMIT"))
}

var rangeQueries = []string{
	"SELECT c FROM sbtest%d WHERE id BETWEEN ? AND ?",
	"SELECT SUM(k) FROM sbtest%d WHERE id BETWEEN ? AND ?",
	"SELECT c FROM sbtest%d WHERE id BETWEEN ? AND ? ORDER BY c",
	"SELECT DISTINCT c FROM sbtest%d WHERE id BETWEEN ? AND ? ORDER BY c",
}

func (c *client) reads() (err error) {
	const pointSelects, rangeSize = 10, 100
	for range pointSelects {
		err = errors.Join(err, c.pointSelect())
	}
	for _, text := range rangeQueries {
		first := c.id()
		err = errors.Join(err, c.execute(tableStatement{text, c.table()}, first, first+rangeSize-1))
	}
	return err
}

func (c *client) writes() error {
	table, id := c.table(), c.id()
	return errors.Join(
		c.execute(tableStatement{"UPDATE sbtest%d SET k = k + 1 WHERE id = ?", c.table()}, c.id()),
		c.execute(tableStatement{"UPDATE sbtest%d SET c = ? WHERE id = ?", c.table()}, c.text(10), c.id()),
		c.execute(tableStatement{"DELETE FROM sbtest%d WHERE id = ?", table}, id),
		c.execute(tableStatement{"INSERT INTO sbtest%d (id, k, c, pad) VALUES (?, ?, ?, ?)", table}, id, c.id(), c.text(10), c.text(5)))
}

// insert runs the statement of sysbench's oltp_insert.
func (c *client) insert() error {
	return c.query(fmt.Sprintf("INSERT INTO sbtest%d (id, k, c, pad) VALUES (0, %d, '%s', '%s')", c.table(), c.id(), c.text(10), c.text(5)))
}

// pointSelect runs the statement of sysbench's oltp_point_select.
func (c *client) pointSelect() error {
	return c.execute(tableStatement{"SELECT c FROM sbtest%d WHERE id = ?", c.table()}, c.id())
}

// textSelect runs a point select that is not prepared.
func (c *client) textSelect() error {
	return c.query(fmt.Sprintf("SELECT c FROM sbtest%d WHERE id = %d", c.table(), c.id()))
}

func (c *client) tpccTransaction() error {
	return c.terminal.Next(context.Background(), &tpcc.Result{})
}

// visit connects, runs one query and disconnects, as a PHP script does for each request.
func (c *client) visit() error {
	if err := c.connect(); err != nil {
		return err
	}
	defer c.close()
	return c.textSelect()
}
