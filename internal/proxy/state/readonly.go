package state

import (
	"cmp"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// MySQL has no read_only setting for a single session. Read-only transactions come close, but they
// refuse to create temporary tables, and a client can turn them off. A session that must not write
// to a writable server is therefore restricted in two ways:
//
//   - A command whose text shows a write is refused by the proxy.
//   - A command that only may write, such as the call of a routine that contains an UPDATE, runs
//     with transaction_read_only enabled, so that the server refuses the write.

// errReadOnly returns the error of a server with super_read_only, followed by an explanation.
func errReadOnly(why string) *wire.Error {
	return &wire.Error{Code: wire.CodePreventedByOption, State: "HY000",
		Message: "The MySQL server is running with the --super-read-only option so it cannot execute this statement (phxsql: " + why + ")"}
}

var errWrite = errReadOnly("this is the read-only port")

// RefuseWrites ensures that the command changes only what it could change on a follower. It returns
// a *wire.Error if the command must be refused. For EXECUTE, it calls the function inventory to get
// the texts of the session's prepared statements from the server. That function may return nil.
//
// The parameter unacknowledged means that any commit in the server's binary log would wait forever
// for a semisynchronous acknowledgement. Logged statements such as FLUSH STATUS are then refused
// too, because their wait would block replication.
func (c *Command) RefuseWrites(conn Conn, programs Programs, unacknowledged bool, inventory func() *Inventory) error {
	if code := c.Code(); code != wire.ComQuery && (code != wire.ComStmtExecute || c.prepared == nil) {
		return c.EndForcedReadOnly(conn)
	}
	w := c.writes(inventory)
	if w.Certain || c.endsOtherXA() {
		return errWrite
	}
	if w.Logged && unacknowledged {
		return errReadOnly("the node is changing its server; try again, or add LOCAL to the statement")
	}
	indirect, complete := programs.Effects(w.Names)
	w.Effects |= indirect
	if !complete && w.Calls {
		w.Effects |= statement.MayWrite
	}
	in := Inspection{session: c.session, server: server{conn, c.session.caps}}
	err := in.requireTemporary(w.Tables)
	switch {
	case err != nil:
	case w.Effects&statement.MayWrite == 0:
		err = c.EndForcedReadOnly(conn)
	case w.Effects&statement.EnablesWrites != 0:
		err = errWrite
	default:
		err = in.forceReadOnly()
	}
	return cmp.Or(in.Restore(), err)
}

// writes analyzes the text that the command executes.
func (c *Command) writes(inventory func() *Inventory) statement.Writes {
	if c.Text == "" && (c.Analysis == statement.Unknown || c.prepared != nil) { // the text is too large
		return statement.Writes{Effects: statement.MayWrite}
	}
	if c.Analysis.Kind() == statement.Execute {
		if listed := inventory(); listed != nil {
			if text := listed.Prepared[c.Analysis.Statements[0].Name]; text != "" && len(text) < maxInspectedText {
				// Table names cannot be resolved here, because the default schema may have changed
				// since the statement was prepared. Therefore use the analysis only if the prepared
				// text names no table to write to. Otherwise the statement runs with
				// transaction_read_only, so that the server itself refuses any write.
				if w := statement.WritesOf(text, c.Mode); len(w.Tables) == 0 {
					return w
				}
			}
		}
	}
	w := statement.WritesOf(c.Text, c.Mode)
	if c.Code() == wire.ComStmtExecute && c.Schema != c.session.settings.schema && len(w.Tables) > 0 {
		w.Tables, w.Effects = nil, w.Effects|statement.MayWrite
	}
	return w
}

// endsOtherXA reports whether the command rolls back an XA transaction that another session has
// prepared.
func (c *Command) endsOtherXA() bool {
	for i := range c.Analysis.Statements {
		if t := c.Analysis.Statements[i].Tokens; t.Is(0, "xa") && t.Is(1, "start", "begin", "rollback") {
			return t.Is(1, "rollback") && !c.session.tx.active()
		}
	}
	return false
}

// requireTemporary returns errWrite unless all tables are temporary or belong to the Performance
// Schema.
func (in *Inspection) requireTemporary(tables []statement.Table) error {
	for _, t := range tables {
		name := sqltext.Name(t.Name)
		if t.Schema != "" {
			name = sqltext.Name(t.Schema) + "." + name
		}
		rows, err := in.Query("SHOW CREATE TABLE " + name)
		if err != nil && !refused(err) {
			return err
		}
		if len(rows) != 1 || len(rows[0]) != 2 ||
			(!strings.HasPrefix(rows[0][1], "CREATE TEMPORARY ") && !strings.Contains(rows[0][1], "\n) ENGINE=PERFORMANCE_SCHEMA")) {
			return errWrite
		}
	}
	return nil
}

// forceReadOnly makes the server run the next command in read-only transactions.
func (in *Inspection) forceReadOnly() error {
	if err := in.save(); err != nil {
		return err
	}
	values, err := in.server.values("@@SESSION.transaction_read_only")
	if err != nil {
		return err
	}
	r, err := in.server.query("SET SESSION transaction_read_only = ON")
	if err != nil {
		return err
	}
	in.session.forcedReadOnly = in.session.forcedReadOnly || values[0] == "0"
	if r.Result.Status&(wire.StatusInTransaction|wire.StatusReadOnlyTransaction) == wire.StatusInTransaction {
		return errReadOnly("it may write, so the read-only port accepts it only outside a transaction, or in a READ ONLY transaction")
	}
	return nil
}

// EndForcedReadOnly restores the client's value of transaction_read_only, if RefuseWrites has
// changed it for an earlier command. It does nothing if the command reads the warnings or
// ROW_COUNT() of the previous statement, because the SET statement would overwrite them.
func (c *Command) EndForcedReadOnly(conn Conn) error {
	s := c.session
	if !s.forcedReadOnly || (len(c.Analysis.Statements) == 0 && c.Code() != wire.ComStmtPrepare) ||
		c.Analysis.Effects&(statement.ReadsDiagnostics|statement.ReadsRowCount) != 0 {
		return nil
	}
	s.forcedReadOnly = false
	return server{conn, s.caps}.exec("SET SESSION transaction_read_only = OFF")
}

// UnlockTables releases the session's tables before a command that would release them itself.
func (c *Command) UnlockTables(conn Conn) error {
	return server{conn, c.session.caps}.exec("UNLOCK TABLES")
}
