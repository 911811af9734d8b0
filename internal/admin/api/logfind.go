package api

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
)

// LogFinder is a node that can search its log for changes.
type LogFinder interface {
	// FindChanges calls f for each matching change, in log order.
	FindChanges(ctx context.Context, q LogQuery, f func(LogChange) error) error
}

// LogQuery selects changes. An empty field matches everything.
type LogQuery struct {
	// From and To bound the commit time, by the masters' clocks.
	From, To time.Time
	// GTIDs is a GTID set in MySQL's notation.
	GTIDs string
	// Tables are schema-qualified names, such as shop.orders.
	Tables []string
	// Keys select rows, each as COLUMN=VALUE, or as VALUE alone for the primary key.
	Keys []string
}

// LogChange is one change that was found in the log.
type LogChange struct {
	GTID      string    `json:"gtid,omitempty"`
	Committed time.Time `json:"committed,omitzero"`
	// Kind is insert, update, delete, statement, or note: something that could not be searched.
	Kind string `json:"kind"`
	// Table is the schema-qualified table of a row change. Before and After are the row images.
	// Before is absent for an insert, and After for a delete.
	Table  string     `json:"table,omitempty"`
	Before []LogValue `json:"before,omitempty"`
	After  []LogValue `json:"after,omitempty"`
	// Incomplete says that the log does not have all columns of the row.
	Incomplete bool `json:"incomplete,omitempty"`
	// Schema is the default database of a statement.
	Schema string `json:"schema,omitempty"`
	// Text is the statement or the note.
	Text string `json:"text,omitempty"`
}

// The kinds of changes in the log.
const (
	LogInsert    = "insert"
	LogUpdate    = "update"
	LogDelete    = "delete"
	LogStatement = "statement"
	LogNote      = "note"
)

// LogValue is a column of a row.
type LogValue struct {
	Column string `json:"column"`
	// Value is nil for NULL.
	Value *string `json:"value"`
	// Partial is set if the log has only a partial update of the value. Value is then nil.
	Partial bool `json:"partial,omitempty"`
}

const findPath = "/v1/log/find"

// findLine is one line of a stream of changes.
type findLine struct {
	Change *LogChange `json:"change,omitempty"`
	Error  *Error     `json:"error,omitempty"`
	End    bool       `json:"end,omitempty"`
}

func (s *Server) findRoutes(route func(method, path string, h http.HandlerFunc)) {
	if k, ok := s.o.Node.(LogFinder); ok {
		route("GET", findPath, func(w http.ResponseWriter, r *http.Request) { s.find(w, r, k) })
	}
}

// find streams changes, one JSON object per line. It sends the header immediately, because a search
// may take a long time to find its first result.
func (s *Server) find(w http.ResponseWriter, r *http.Request, k LogFinder) {
	q, err := readLogQuery(r.URL.Query())
	if err != nil {
		s.fail(w, r, err)
		return
	}
	rc := http.NewResponseController(w)
	w.Header().Set("Content-Type", "application/x-ndjson")
	w.WriteHeader(http.StatusOK)
	_ = rc.Flush() // like deadlines, unsupported in tests without a connection
	enc := json.NewEncoder(w)
	line := func(l findLine) error {
		_ = rc.SetWriteDeadline(time.Now().Add(streamWriteTimeout))
		return enc.Encode(l)
	}
	if err := k.FindChanges(r.Context(), q, func(c LogChange) error { return line(findLine{Change: &c}) }); err != nil {
		_ = line(findLine{Error: toError(err)})
		return
	}
	_ = line(findLine{End: true})
}

func readLogQuery(v url.Values) (q LogQuery, err error) {
	q = LogQuery{GTIDs: v.Get("gtids"), Tables: v["table"], Keys: v["key"]}
	if q.From, err = timestamp(v, "from"); err != nil {
		return q, err
	}
	if q.To, err = timestamp(v, "to"); err != nil {
		return q, err
	}
	return q, q.Check()
}

// Check validates the query.
func (q *LogQuery) Check() error {
	if _, err := gtid.ParseSet(q.GTIDs); err != nil {
		return badGTIDs(q.GTIDs)
	}
	if !q.From.IsZero() && !q.To.IsZero() && q.To.Before(q.From) {
		return BadRequest("bad_range", fmt.Sprintf("%s is after %s", q.From.Format(time.RFC3339), q.To.Format(time.RFC3339)), "")
	}
	for _, t := range q.Tables {
		if schema, table, ok := strings.Cut(t, "."); !ok || schema == "" || table == "" {
			return BadRequest("bad_table", fmt.Sprintf("%q is not a schema-qualified table name", t), "use the form shop.orders")
		}
	}
	return nil
}

func badGTIDs(text string) error {
	return BadRequest("bad_gtid", fmt.Sprintf("%q is not a GTID set", text), "use UUID:NUMBER, as shown by 'phxsql log dump' and @@gtid_executed")
}

// FindChanges calls f for each matching change in the log of the responding node.
func (c *Client) FindChanges(ctx context.Context, q LogQuery, f func(LogChange) error) error {
	v := url.Values{"gtids": {q.GTIDs}, "table": q.Tables, "key": q.Keys}
	for name, at := range map[string]time.Time{"from": q.From, "to": q.To} {
		if !at.IsZero() {
			v.Set(name, at.Format(time.RFC3339Nano))
		}
	}
	resp, err := c.send(ctx, "GET", findPath, v, nil)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return readError(resp)
	}
	return readChanges(resp.Body, f)
}

func readChanges(body io.Reader, f func(LogChange) error) error {
	d := json.NewDecoder(body)
	for {
		var l findLine
		err := d.Decode(&l)
		switch {
		case err != nil:
			return fmt.Errorf("read search results: the stream was interrupted: %w", err)
		case l.Error != nil:
			l.Error.Status = http.StatusInternalServerError // the HTTP status was sent before the error occurred
			return l.Error
		case l.End:
			return nil
		case l.Change != nil:
			if err := f(*l.Change); err != nil {
				return err
			}
		}
	}
}
