package state_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/mysql/client"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/state"
)

// recording is the conversation of one story with mysqld. It has these kinds of lines:
//
//	# STEP           a step of the story
//	N login VERSION  connection N is opened
//	N > PAYLOAD      a command on connection N, with the escapes of a Go string
//	< PAYLOAD        a packet of its response
//	N holds JSON     the inventory of connection N
//
// Each "server" of a story is a new connection to the same mysqld, which has the same data but none of the
// session's state.
type recording struct {
	t           *testing.T
	path        string
	server      *mysqltest.Server // nil during a replay
	lines       []string
	next        int // the index of the next line to replay
	connections int
	defaults    state.DefaultsCache
}

func openRecording(t *testing.T, path string, server *mysqltest.Server) *recording {
	r := &recording{t: t, path: path, server: server}
	if server == nil {
		r.lines = readLines(t, path)
	}
	return r
}

// finish writes a new recording, or checks that the whole recording has been replayed.
func (r *recording) finish() {
	if r.server != nil {
		r.check(os.WriteFile(r.path, []byte(strings.Join(r.lines, "\n")+"\n"), 0o644))
	} else if r.next < len(r.lines) {
		r.diverged("the end of the story")
	}
}

func (r *recording) check(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *recording) diverged(got string) {
	want := "the end of the recording"
	if r.next < len(r.lines) {
		want = r.lines[r.next]
	}
	r.t.Fatalf("%s:%d differs; -update rewrites it\n got: %s\nwant: %s", r.path, r.next+1, got, want)
}

// observe returns the rest of the next line, which must begin with the prefix. If there is a server, the
// text comes from the function ask instead, and is recorded.
func (r *recording) observe(prefix string, ask func() string) string {
	if r.server != nil {
		r.lines = append(r.lines, prefix+ask())
	}
	if r.next == len(r.lines) || !strings.HasPrefix(r.lines[r.next], prefix) {
		r.diverged(prefix)
	}
	r.next++
	return r.lines[r.next-1][len(prefix):]
}

// expect records a line, or checks that it is the next line.
func (r *recording) expect(line string) {
	if rest := r.observe(line, func() string { return "" }); rest != "" {
		r.next--
		r.diverged(line)
	}
}

// administer runs statements in another session. Only their effects on later responses are recorded.
func (r *recording) administer(statements ...string) {
	if r.server != nil {
		r.server.Exec(r.t, statements...)
	}
}

// connection is a recorded connection to a server. It implements state.Conn.
type connection struct {
	recording *recording
	number    int
	caps      uint32
	version   string
	live      *client.Conn // nil during a replay
	id        uint32       // the live connection's ID
}

func (r *recording) connect(caps uint32, schema string) *connection {
	r.connections++
	c := &connection{recording: r, number: r.connections, caps: caps}
	c.version = r.observe(fmt.Sprintf("%d login ", c.number), func() string { return c.logIn(schema) })
	return c
}

// logIn opens the live connection, and returns the server's version.
func (c *connection) logIn(schema string) string {
	r := c.recording
	socket, err := new(net.Dialer).DialContext(r.t.Context(), "unix", r.server.Socket)
	r.check(err)
	c.live = client.New(socket, client.Options{Secure: true})
	r.t.Cleanup(c.close)
	r.check(socket.SetDeadline(time.Now().Add(2 * time.Minute)))
	greeting, err := c.live.ReadGreeting()
	r.check(err)
	login := wire.Login{Capabilities: c.caps, Charset: wire.CharsetUTF8MB4, User: "app", Database: schema, Plugin: wire.CachingSHA2}
	if schema != "" {
		login.Capabilities |= wire.CapConnectWithDB
	}
	_, err = c.live.Authenticate(&login, "", greeting.Nonce)
	r.check(err)
	c.id = greeting.Connection
	return greeting.Version
}

func (c *connection) close() {
	if c != nil && c.live != nil {
		_ = c.live.NetConn().Close()
	}
}

// Do implements state.Conn.
func (c *connection) Do(payload []byte) (*protocol.Response, error) {
	return c.roundTrip(payload, nil), nil
}

func (c *connection) roundTrip(payload []byte, observer protocol.Observer) *protocol.Response {
	r := c.recording
	r.expect(fmt.Sprintf("%d > %s", c.number, escape(payload)))
	if c.live != nil {
		r.check(c.live.Send(payload))
	}
	response, conversation := new(protocol.Response), protocol.NewConversation(c.caps, 0, false)
	conversation.Begin(wire.AppendPacket(nil, 0, payload), observer, response)
	for seq := byte(1); conversation.Pending(); seq++ {
		text, err := strconv.Unquote(`"` + r.observe("< ", c.readPacket) + `"`)
		r.check(err)
		_, _, err = conversation.FromServer(wire.AppendPacket(nil, seq, []byte(text)))
		r.check(err)
	}
	return response
}

// readPacket returns the escaped payload of the live connection's next packet.
func (c *connection) readPacket() string {
	payload, err := c.live.ReadPacket()
	if e, ok := errors.AsType[*wire.Error](err); ok {
		return escape(wire.AppendError(nil, 1, *e)[wire.HeaderSize:])
	}
	c.recording.check(err)
	return escape(payload)
}

func escape(payload []byte) string {
	quoted := strconv.Quote(string(payload))
	return quoted[1 : len(quoted)-1]
}

// inventory returns what the Performance Schema shows about the connection.
func (c *connection) inventory() *state.Inventory {
	r := c.recording
	text := r.observe(fmt.Sprintf("%d holds ", c.number), func() string {
		all, err := sqladmin.SessionsOf(r.server.DB).Inspect(r.t.Context())
		r.check(err)
		b, err := json.Marshal(all[c.id])
		r.check(err)
		return string(b)
	})
	var inventory *state.Inventory
	r.check(json.Unmarshal([]byte(text), &inventory))
	return inventory
}

// DoAll implements state.Pipeline.
func (c *connection) DoAll(payloads [][]byte) (responses []*protocol.Response, _ error) {
	for _, payload := range payloads {
		responses = append(responses, c.roundTrip(payload, nil))
	}
	return responses, nil
}
