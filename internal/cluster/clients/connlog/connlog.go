// Package connlog writes the connection log: one line of JSON for each login, refusal and end of a client's
// session. It never delays the proxy; it drops and counts what it cannot write in time.
package connlog

import (
	"context"
	"encoding/json"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/display"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/paxos"
)

// maxQueuedLines is how many lines may wait to be written. Further lines are counted and dropped.
const maxQueuedLines = 4096

// maxFieldBytes limits the length of each client-supplied field of a line.
const maxFieldBytes = 512

// Log records client logins and disconnections, if enabled.
type Log struct {
	path    string
	node    paxos.NodeID
	log     *slog.Logger
	On      atomic.Bool // whether the cluster setting enables the connection log
	queue   chan proxy.ConnectionEvent
	dropped atomic.Uint64 // lines dropped since the last write
	// member returns the ID of the member whose read-write port has the given address.
	member func(addr string) paxos.NodeID
}

// New returns a log that is disabled. The last argument finds a member by the address of its read-write port.
func New(path string, node paxos.NodeID, log *slog.Logger, member func(string) paxos.NodeID) *Log {
	return &Log{path: path, node: node, log: log, queue: make(chan proxy.ConnectionEvent, maxQueuedLines), member: member}
}

// Enqueue is called by the proxy for each connection event. It never blocks.
func (l *Log) Enqueue(v proxy.ConnectionEvent) {
	if !l.On.Load() {
		return
	}
	select {
	case l.queue <- v:
	default:
		l.dropped.Add(1)
	}
}

// line is a line of the file.
type line struct {
	Time      time.Time    `json:"time"`
	Event     string       `json:"event"`
	Count     uint64       `json:"count,omitempty"` // number of dropped lines
	Node      paxos.NodeID `json:"node"`
	Port      string       `json:"port,omitempty"`
	Client    string       `json:"client,omitempty"`
	User      string       `json:"user,omitempty"`
	Schema    string       `json:"schema,omitempty"`
	TLS       *bool        `json:"tls,omitempty"`
	Plugin    string       `json:"plugin,omitempty"`
	Session   string       `json:"session,omitempty"`
	Connected api.Seconds  `json:"connected_seconds"`
	Code      uint16       `json:"code,omitempty"`
	Reason    string       `json:"reason,omitempty"`
}

var connectionEventNames = map[proxy.ConnectionEventKind]string{proxy.LoggedIn: "login", proxy.LoginRefused: "refused", proxy.SessionEnded: "end"}

func (l *Log) line(v proxy.ConnectionEvent) line {
	text := func(s string) string { return strings.ToValidUTF8(display.Prefix(s, maxFieldBytes), "?") }
	entry := line{
		Time: v.At.UTC().Truncate(time.Millisecond), Event: connectionEventNames[v.Kind], Node: l.node, Port: v.Port,
		User: text(v.User), Schema: text(v.Schema),
		TLS: &v.TLS, Plugin: text(v.Plugin), Connected: api.Seconds(v.Lasted), Code: v.Code, Reason: text(v.Reason),
	}
	if v.Client.IsValid() {
		entry.Client = v.Client.String()
	}
	if v.Connection != 0 {
		member := l.node
		if v.Server != "" {
			member = l.member(v.Server)
		}
		entry.Session = api.Session{Server: member, ID: v.Connection}.Name()
	}
	return entry
}

// Run writes queued lines until ctx is canceled. It creates the file when the first line arrives.
func (l *Log) Run(ctx context.Context) {
	var file *telemetry.File
	defer func() {
		if file != nil {
			_ = file.Close()
		}
	}()
	for {
		select {
		case <-ctx.Done():
			return
		case v := <-l.queue:
			var err error
			if file == nil {
				file, err = telemetry.OpenFile(l.path)
			}
			if err == nil {
				err = l.write(file, v)
			}
			if err != nil {
				l.dropped.Add(1)
				l.log.Warn("client connections are not recorded", telemetry.KeyError, err)
			}
		}
	}
}

func (l *Log) write(file *telemetry.File, v proxy.ConnectionEvent) error {
	lines := []line{l.line(v)}
	if left := l.dropped.Swap(0); left > 0 {
		lines = append(lines, line{Time: lines[0].Time, Event: "left_out", Count: left, Node: l.node})
	}
	var b []byte
	for _, entry := range lines {
		text, err := json.Marshal(entry)
		if err != nil {
			return err
		}
		b = append(append(b, text...), '\n')
	}
	_, err := file.Write(b)
	return err
}
