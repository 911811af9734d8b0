package binlogserver

import (
	"errors"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
)

// FormerSource is the server that the cluster was migrated from. For a failback, that server
// replicates from the cluster, and receives the log in a converted form that it can apply; see
// downgrader.
type FormerSource struct {
	// UUID is the former source's server_uuid, by which its requests for the log are recognized.
	UUID string
	// Users are the accounts with which the former source may log in to the cluster. They identify
	// the former source when it queries gtid_mode, because a replica runs that query before it
	// sends its UUID.
	Users []string
	// Version is the former source's MySQL version, as a number such as 50720.
	Version int
	// GTIDs is set if the former source's gtid_mode is ON.
	GTIDs bool
	// NoKeyring is set if the former source is known to have no keyring.
	NoKeyring bool
	// File and Position are where the cluster's binary log ended at the cut-over, and Executed is
	// the cluster's GTID set at that time.
	File     string
	Position uint64
	Executed string
	// InternalUsers and InternalSchemas are the accounts and schemas that were created for the
	// migration. They do not exist on the former source.
	InternalUsers, InternalSchemas []string
	// Migrated selects the objects that the import has copied to the cluster. All other objects
	// exist only on the former source. Migrated is nil if the import excluded nothing.
	Migrated Selection
}

// Selection selects databases and tables by name.
type Selection interface {
	Table(schema, name string) bool
	Schema(name string) bool      // the database itself and its stored programs are selected
	WholeSchema(name string) bool // everything in the database is selected
}

// CutoverQuery asks a cluster for the GTID set that it had at its last cut-over. The query requires
// the REPLICATION SLAVE privilege.
const CutoverQuery = "SELECT @@GLOBAL.phxsql_cutover_gtids"

// formerSource returns the server that the cluster was migrated from, or nil if the cluster has had
// no cut-over.
func (s *Server) formerSource() *FormerSource {
	if s.o.FormerSource == nil {
		return nil
	}
	return s.o.FormerSource()
}

// showCutover answers CutoverQuery.
func (s *Server) showCutover(x Session, name string) error {
	if err := mayRead(x); err != nil {
		return err
	}
	executed := ""
	if f := s.formerSource(); f != nil {
		executed = f.Executed
	}
	return writeResultSet(x, []column{{name, typeText}}, [][]string{{executed}})
}

// showGTIDMode answers a query for gtid_mode. A replica that does not use GTIDs rejects a source
// that uses them, so a former source without GTIDs is told OFF.
func (s *Server) showGTIDMode(x Session, name string) error {
	_, rows, err := x.Query("SELECT " + name + ", CURRENT_USER(), @master_binlog_checksum")
	if err != nil {
		return err
	}
	if len(rows) != 1 || len(rows[0]) != 3 {
		return errors.New("query gtid_mode: unexpected result")
	}
	mode := string(rows[0][0])
	account := string(rows[0][1])
	replica := rows[0][2] != nil
	if f := s.formerSource(); f != nil && f.uses(account) && replica && !f.GTIDs {
		mode = "OFF"
	}
	return writeResultSet(x, []column{{name, typeText}}, [][]string{{mode}})
}

// uses reports whether the former source may log in with the given account, which has the form
// user@host.
func (f *FormerSource) uses(account string) bool {
	return slices.Contains(f.Users, account[:max(strings.LastIndexByte(account, '@'), 0)])
}

// admit ensures that the former source (the server that the cluster was migrated from) receives no
// log entries from before the cut-over. Those entries contain the initial copy of that server's
// data, and replaying them would drop and rewrite its tables. If the dump request uses
// auto-positioning, admit adds the GTIDs from before the cut-over to the request, so that the dump
// skips them. If the request names a file position before the cut-over, admit returns an error.
func (f *FormerSource) admit(r *request) error {
	if r.executed != nil {
		if before, err := gtid.ParseSet(f.Executed); err == nil && !before.Empty() {
			r.executed.Union(before)
			return nil
		}
	} else {
		from, _ := parseFileName(r.file)
		cutover, _ := parseFileName(f.File)
		if from > cutover || (from == cutover && r.pos >= f.Position) {
			return nil
		}
	}
	return fatal("phxsql: the cluster was migrated from this server; replicate from the position of the cut-over, %s:%d", f.File, f.Position)
}
