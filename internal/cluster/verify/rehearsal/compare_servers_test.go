package rehearsal

import (
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/mysql/client"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy"
)

// stockPair is a Pair of standalone servers. A test that writes to both holds writing, so that the snapshots are
// taken between its transactions.
type stockPair struct {
	baseline, candidate *mysqltest.Server
	writing             sync.Mutex
	afterSnapshots      func()
}

// startPair starts servers of the given series; "" is the default one.
func startPair(t *testing.T, baseline, candidate string) *stockPair {
	start := func(series string) *mysqltest.Server {
		var o mysqltest.Options
		if series != "" {
			o.Template.Engine = mysqltest.Series(t, series)
		}
		return mysqltest.Start(t, o)
	}
	p := &stockPair{baseline: start(baseline), candidate: start(candidate)}
	p.exec(t, "CREATE DATABASE app CHARACTER SET utf8mb4 COLLATE utf8mb4_unicode_ci", "SET GLOBAL log_bin_trust_function_creators = 1",
		"CREATE TABLE app.digits (d INT PRIMARY KEY)", "INSERT INTO app.digits VALUES (0), (1), (2), (3), (4), (5), (6), (7), (8), (9)",
		"CREATE TABLE app.numbers (n INT PRIMARY KEY) SELECT a.d + 10 * b.d + 100 * c.d + 1000 * e.d AS n FROM app.digits a, app.digits b, app.digits c, "+
			"app.digits e")
	return p
}

func (p *stockPair) exec(t *testing.T, statements ...string) {
	t.Helper()
	p.baseline.Exec(t, statements...)
	p.candidate.Exec(t, statements...)
}

func (p *stockPair) Snapshots(context.Context) (*Round, error) {
	var sockets []net.Conn
	round := &Round{Close: func() {
		for _, s := range sockets {
			s.Close()
		}
	}}
	open := func(s *mysqltest.Server, side *Side) error {
		socket, err := net.Dial("unix", s.Socket)
		if err != nil {
			return err
		}
		sockets = append(sockets, socket)
		*side = Side{Conn: client.New(socket, client.Options{ReadBuffer: 1 << 16, Secure: true, LegacyAuth: true}), Monitor: s.DB}
		if err := side.Conn.Handshake(client.Config{User: "root", Collation: 45}); err != nil {
			return err
		}
		return side.Conn.Exec("START TRANSACTION WITH CONSISTENT SNAPSHOT, READ ONLY")
	}
	p.writing.Lock()
	err := open(p.baseline, &round.Baseline)
	if err == nil {
		err = open(p.candidate, &round.Candidate)
	}
	p.writing.Unlock()
	if err != nil {
		round.Close()
		return nil, err
	}
	if p.afterSnapshots != nil {
		p.afterSnapshots()
	}
	return round, nil
}

// sampleOf returns a sample in a utf8mb4 session. Parameters make it a prepared statement.
func sampleOf(use proxy.Use, text string, params ...any) proxy.Sample {
	s := proxy.Sample{Use: use, User: "shop", Text: []byte(text), Prepared: len(params) > 0}
	s.Settings = [][]byte{[]byte("SET NAMES utf8mb4 COLLATE utf8mb4_unicode_ci")}
	if use != proxy.Run {
		s.Why = "it is not a deterministic read"
	}
	for _, p := range params {
		switch p := p.(type) {
		case int:
			s.Params = append(s.Params, wire.Parameter{Type: wire.TypeLongLong, Value: binary.LittleEndian.AppendUint64(nil, uint64(p))})
		case string:
			s.Params = append(s.Params, wire.Parameter{Type: 254, Value: wire.AppendString(nil, p)})
		case wire.Parameter:
			s.Params = append(s.Params, p)
		}
	}
	return s
}

func withSettings(s proxy.Sample, settings ...string) proxy.Sample {
	s.Settings = slices.Clone(s.Settings)
	for _, setting := range settings {
		s.Settings = append(s.Settings, []byte(setting))
	}
	return s
}

// queueSamples makes each sample a statement of its own, whose digest is its index.
func queueSamples(limits Limits, samples ...proxy.Sample) *Comparison {
	limits.Duty = 1
	c := NewComparison(limits)
	for i, s := range samples {
		c.Add([]proxy.Sampled{{Digest: fmt.Sprint(i), Schema: "app", Statement: fmt.Sprint("statement ", i), Count: 1, Samples: []proxy.Sample{s}}})
	}
	return c
}

// finishComparison runs rounds until nothing is pending, and returns the outcomes in the order of queueSamples.
func finishComparison(t *testing.T, c *Comparison, p Pair) (api.RehearsalReport, []api.RehearsedStatement) {
	t.Helper()
	for c.Pending() {
		if err := c.Run(t.Context(), p); err != nil {
			t.Fatal(err)
		}
	}
	var list []api.RehearsedStatement
	for i := range len(c.statements) {
		list = append(list, c.statements[statementKey{fmt.Sprint(i), "app"}].report())
	}
	return c.Report(), list
}

func kindsOf(s api.RehearsedStatement) string {
	var kinds []string
	for _, d := range s.Differences {
		kinds = append(kinds, string(d.Kind))
	}
	return strings.Join(kinds, " ")
}
