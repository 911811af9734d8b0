package replaydiff

import (
	"context"
	"database/sql"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/platform/retry"
)

const (
	// maxWrites ends a client whose responses are never late.
	maxWrites = 200
	// minKillTimeout gives a command time to reach its session. On one server too, a KILL QUERY that overtakes its
	// target's command has no effect.
	minKillTimeout = 150 * time.Millisecond
	// killTime is how long a lock is kept after a KILL, unless the killed command returns earlier. KILL only wakes its
	// target. If the target finds its metadata lock granted by then, an instant ALTER TABLE can succeed on one server too.
	killTime = 300 * time.Millisecond
)

// A write appends its number to the only row of a table, so the row shows which writes were stored, and in which order.
const (
	appendNumber = "UPDATE $_trace SET numbers = CONCAT(numbers, ' ', ?) WHERE id = 1"
	upsertNumber = "INSERT INTO $_trace VALUES (1, '') ON DUPLICATE KEY UPDATE numbers = CONCAT(numbers, ' ', ?)"
	addColumn    = "ALTER TABLE $_trace ADD COLUMN added INT DEFAULT ?"
	readTrace    = "SELECT * FROM $.$_trace"
)

// Cancellation is a test case with a client that writes increasing numbers while the master changes. When a response
// is late, the client abandons its connection, or another session kills it.
//
// The caller calls Create, Login, Play and Judge, in that order, and drops the schema.
type Cancellation struct {
	kind     Kind
	client   Client
	commands []string // of one write
	protocol protocol
	early    int // the number of commands of the first write that precede the fault
	// The client begins after delay, pauses between its writes, and cancels a command that has no response after timeout.
	delay, pause, timeout time.Duration

	kill   string // "KILL" or "KILL QUERY"
	killer Client
	// With blocked, a third session holds a lock that the write needs, until the KILL has returned. The KILL then
	// certainly precedes the write's execution.
	blocked bool
	holder  Client

	name                   string
	connect                Connector
	writing, killing, lock *session
	connectionID           string
	observation
}

// observation is all that the sessions of a cancellation have seen.
type observation struct {
	exchanges []*exchange // of the client, in order
	late      *exchange   // the command whose response was late, or nil
	canceled  time.Time   // when the client had closed its connection, or the KILL had returned
	killed    response    // to the KILL
	lockHeld  bool        // the holder's transaction has lasted until after the KILL
	readBack  *exchange   // the client's last command, or nil
	stored    []string    // the numbers in the end
}

// exchange is a command of a cancellation's client, with its response.
type exchange struct {
	response
	text           string
	number         int  // of its write, or 0
	commits        bool // it is the last command of its write
	sent, received time.Time
}

// GenerateCancellation returns a cancellation that uses the schema of the given name. Of any four consecutive numbers,
// two select a client that times out, one KILL QUERY, and one KILL.
func GenerateCancellation(random *rand.Rand, number int, name string) *Cancellation {
	g := &generator{Rand: random}
	milliseconds := func(low, high int) time.Duration { return time.Duration(low+g.IntN(high-low)) * time.Millisecond }
	client := func() Client { return Client{Node: pick(g, 0, 1, 1, 1, 2, 2, 2), Split: g.chance(25)} }
	c := &Cancellation{kind: Abandoning, name: name, client: client(), killer: client(), holder: Client{Node: pick(g, 1, 2)}}
	c.delay = milliseconds(0, 200)
	c.pause = milliseconds(20, 80)
	c.timeout = milliseconds(40, 250)
	c.commands = pick(g, []string{appendNumber}, []string{appendNumber}, []string{upsertNumber}, []string{"BEGIN", appendNumber, "COMMIT"})
	c.protocol = pick(g, plainText, plainText, preparedAtLogin)
	c.early = g.IntN(len(c.commands))
	if number%2 == 0 {
		return c
	}
	c.kind = Killed
	c.kill = []string{"KILL QUERY", "KILL"}[number/2%2]
	c.timeout += minKillTimeout
	c.blocked = g.chance(70)
	if c.blocked {
		c.early = len(c.commands) / 2
	}
	if g.chance(35) {
		c.commands = []string{addColumn}
		c.protocol = plainText
		c.early = 0
	}
	return c
}

// MoveToWitness connects the clients of a node to a witness instead.
func (c *Cancellation) MoveToWitness(node int) {
	c.client.moveToWitness(node)
	c.killer.moveToWitness(node)
}

// Create creates the schema and its table.
func (c *Cancellation) Create(ctx context.Context, db *sql.DB) error {
	return createSchema(ctx, db, c.name, []string{
		"CREATE TABLE $_trace (id INT PRIMARY KEY, numbers VARCHAR(2000)) STATS_PERSISTENT = 0",
		"INSERT INTO $_trace VALUES (1, '')",
	})
}

// Login opens the sessions, and sends the commands that precede the fault.
func (c *Cancellation) Login(ctx context.Context, connect Connector) (err error) {
	c.connect = connect
	if c.writing, err = logIn(ctx, connect, c.client, c.name); err != nil {
		return err
	}
	if c.kind == Killed {
		if err := c.loginOthers(ctx); err != nil {
			return err
		}
	}
	for i, text := range c.commands {
		if err := c.writing.prepare(ctx, i, c.step(text, 0)); err != nil {
			return fmt.Errorf("prepare %s: %w", text, err)
		}
	}
	for i := range c.early {
		if x := c.send(ctx, i, 1); x.code != 0 {
			return fmt.Errorf("execute %s: %s", x.text, x.response)
		}
	}
	return nil
}

func (c *Cancellation) loginOthers(ctx context.Context) (err error) {
	if err := c.writing.conn.QueryRowContext(ctx, "SELECT CONNECTION_ID()").Scan(&c.connectionID); err != nil {
		return fmt.Errorf("read the connection ID: %w", err)
	}
	if c.killing, err = logIn(ctx, c.connect, c.killer, c.name); err != nil || !c.blocked {
		return err
	}
	if c.lock, err = logIn(ctx, c.connect, c.holder, c.name); err != nil {
		return err
	}
	return c.lock.exec(ctx, "BEGIN", "SELECT id FROM $_trace WHERE id = 1 FOR UPDATE")
}

func (c *Cancellation) step(text string, number int) step {
	if !strings.Contains(text, "?") {
		return step{sql: text}
	}
	return step{sql: text, args: []int{number}, protocol: c.protocol}
}

// Play writes until a response is late or over is closed, and then closes the sessions. The caller begins the fault
// at the same time, and closes over when there is a new master.
func (c *Cancellation) Play(ctx context.Context, over <-chan struct{}) {
	ctx, cancel := context.WithTimeout(ctx, hangLimit)
	defer cancel()
	defer c.close()
	_ = retry.Sleep(ctx, c.delay) // the first command fails if the context has ended
	first := c.early
	for number := 1; c.write(ctx, first, number) && c.late == nil && number < maxWrites && c.commands[0] != addColumn; number++ {
		first = 0
		select {
		case <-over:
			return
		case <-time.After(c.pause):
		}
	}
	switch {
	case c.late == nil:
	case c.kind == Abandoning:
		c.writeNewerValue(ctx)
	case !c.exchanges[len(c.exchanges)-1].closed():
		c.readBack = c.run(ctx, step{sql: readTrace}, 0)
	}
}

// write sends the commands of a write from the given one, and reports whether all have succeeded.
func (c *Cancellation) write(ctx context.Context, first, number int) bool {
	for i := first; i < len(c.commands); i++ {
		x := c.sendWithTimeout(ctx, i, number)
		if c.kind == Abandoning && c.late != nil {
			return false
		}
		if x.code != 0 {
			if !x.closed() {
				c.run(ctx, step{sql: "ROLLBACK"}, 0)
			}
			return false
		}
	}
	return true
}

// sendWithTimeout sends a command, and cancels it if it is the first whose response is late.
func (c *Cancellation) sendWithTimeout(ctx context.Context, index, number int) *exchange {
	if c.late != nil {
		return c.send(ctx, index, number)
	}
	connected, disconnect := context.WithCancel(ctx) // the driver closes the connection when a command's context ends
	defer disconnect()
	done := make(chan *exchange, 1)
	go func() { done <- c.send(connected, index, number) }()
	select {
	case x := <-done:
		return x
	case <-time.After(c.timeout):
	}
	if c.kind == Abandoning {
		disconnect()
		c.late = <-done
		c.writing.close()
		c.canceled = time.Now()
		return c.late
	}
	c.late = c.killCommand(ctx, done)
	return c.late
}

// killCommand sends the KILL, releases the lock that blocks the command, and returns the command's exchange.
func (c *Cancellation) killCommand(ctx context.Context, done <-chan *exchange) (x *exchange) {
	c.killed = okResponse(c.killing.conn.ExecContext(ctx, c.kill+" "+c.connectionID))
	c.canceled = time.Now()
	select {
	case x = <-done:
	case <-time.After(killTime):
	}
	c.lockHeld = c.blocked && c.lock.exec(ctx, "COMMIT") == nil
	if x == nil {
		x = <-done
	}
	return x
}

func (c *Cancellation) send(ctx context.Context, index, number int) *exchange {
	x := c.run(ctx, c.step(c.commands[index], number), index)
	x.number = number
	x.commits = index == len(c.commands)-1
	return x
}

// run executes a step. The index selects the prepared statement, if the step has one.
func (c *Cancellation) run(ctx context.Context, st step, index int) *exchange {
	x := &exchange{text: st.text(nil), sent: time.Now()}
	x.response = c.writing.send(ctx, st, &event{step: index})
	x.received = time.Now()
	c.exchanges = append(c.exchanges, x)
	return x
}

// writeNewerValue connects to the same node again, writes the next number, and reads it back.
func (c *Cancellation) writeNewerValue(ctx context.Context) {
	began := time.Now()
	s, err := logIn(ctx, c.connect, c.client, c.name)
	if err != nil {
		c.exchanges = append(c.exchanges, &exchange{response: failure(err), text: "login", sent: began, received: time.Now()})
		return
	}
	c.writing = s
	number := c.late.number + 1
	x := c.run(ctx, step{sql: appendNumber, args: []int{number}}, 0)
	x.number = number
	x.commits = true
	if !x.closed() {
		c.readBack = c.run(ctx, step{sql: readTrace}, 0)
	}
}

func (c *Cancellation) close() {
	for _, s := range []*session{c.writing, c.killing, c.lock} {
		if s != nil {
			s.close()
		}
	}
}
