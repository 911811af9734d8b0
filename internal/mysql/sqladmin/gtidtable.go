package sqladmin

import (
	"context"
	"database/sql"
	"fmt"
	"regexp"
	"strings"
	"sync"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

// GTIDTable protects mysql.gtid_executed on a writable server. MySQL lets an account with global
// privileges change that table, and does not log the change. After a restart, the server would then
// skip or repeat transactions. The variable @@gtid_executed is kept in memory and is not affected,
// so the table can be restored from it.
type GTIDTable struct {
	*Client
	life  *Lifecycle
	local *LocalWriter

	mu   sync.Mutex // held during each operation
	pid  int        // the process that is protected; 0 if none
	seen *gtid.Set  // the table's content when it was last found correct
	// foreign holds the rows of other UUIDs than the server's. They rarely change, and can be thousands.
	foreign foreignRows
	// periods counts the calls of CheckIsDue since the table was last found correct.
	periods int
}

type foreignRows struct {
	checksum string
	set      *gtid.Set
	valid    bool
}

// read is like readGTIDTable, but transfers the rows of other servers only if their checksum has changed. The caller holds mu.
func (g *GTIDTable) read(ctx context.Context) (set *gtid.Set, valid bool, err error) {
	const isOwn = " WHERE (source_uuid = CONVERT(@@GLOBAL.server_uuid USING ascii))"
	var checksum string
	err = g.QueryRow(ctx, "read mysql.gtid_executed", "SELECT CONCAT_WS(' ', COUNT(*), SUM(CRC32(CONCAT_WS(':', source_uuid, gtid_tag, "+
		"interval_start, interval_end)))) FROM mysql.gtid_executed"+isOwn+" IS FALSE", &checksum)
	if err != nil {
		return nil, false, err
	}
	if checksum != g.foreign.checksum {
		if set, valid, err = readGTIDTable(ctx, g.db, isOwn+" IS FALSE"); err != nil {
			return nil, false, err
		}
		g.foreign = foreignRows{checksum, set.Clone(), valid}
	}
	own, valid, err := readGTIDTable(ctx, g.db, isOwn)
	set = g.foreign.set.Clone()
	set.Union(own)
	return set, valid && g.foreign.valid, err
}

// Protect starts watching mysql.gtid_executed for changes by clients, by recording its current
// content. Call it before clients can write.
func (g *GTIDTable) Protect(ctx context.Context) (err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.pid = g.life.PID()
	if g.seen, _, err = g.read(ctx); err != nil {
		g.pid = 0
	}
	return err
}

// Release stops watching mysql.gtid_executed, so that the agent itself can change the server's
// GTIDs. Changed and Restore do nothing until the next call of Protect.
func (g *GTIDTable) Release() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.pid = 0
}

// protected reports whether Protect was called for the running server process, and Release has not
// been called since. The caller holds mu.
func (g *GTIDTable) protected() bool { return g.pid != 0 && g.pid == g.life.PID() }

// CheckIsDue is called once per period, and reports whether Changed should be called. A large table is checked less often.
// A check that has failed or found a change is repeated in the next period.
func (g *GTIDTable) CheckIsDue() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.periods++
	return g.periods >= g.seen.ReadPeriods()
}

// Changed reports whether mysql.gtid_executed has lost a GTID, or has one that the server has not
// executed. It returns false unless the table is being watched. Watching begins with Protect, and
// ends with Release or a server restart.
func (g *GTIDTable) Changed(ctx context.Context) (bool, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.protected() {
		return false, nil
	}
	stored, valid, err := g.read(ctx)
	if err != nil {
		return false, err
	}
	executed, committing, err := g.inMemory(ctx)
	if err != nil {
		return false, err
	}
	if !valid || !stored.ContainsSet(g.seen) || !committing.ContainsSet(stored.Minus(executed)) {
		return g.protected(), nil
	}
	g.seen, g.periods = stored, 0
	return false, nil
}

// Restore repairs the table mysql.gtid_executed, by replacing its rows with the value of
// @@gtid_executed. It does nothing unless the table is being watched; see Protect. The caller must
// prevent a change of the server's role meanwhile.
func (g *GTIDTable) Restore(ctx context.Context) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.protected() {
		return nil
	}
	if err := g.local.Write(ctx, func(conn *sql.Conn) error { return g.replaceRows(ctx, conn) }); err != nil {
		return fmt.Errorf("restore mysql.gtid_executed: %w", err)
	}
	return nil
}

// These expressions convert the value of gtid_owned to a GTID set. In that value, each transaction
// number is followed by "#" and the ID of the owning thread, as in "UUID1:7#12UUID2:1#13". As the
// example shows, MySQL writes no comma before the next UUID.
var (
	ownerIDs    = regexp.MustCompile(`#[0-9]+`)
	ownedSource = regexp.MustCompile(`[,\s]*([0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12})`)
)

// parseOwned returns the GTIDs in a value of gtid_owned.
func parseOwned(owned string) (*gtid.Set, error) {
	separated := strings.TrimPrefix(ownedSource.ReplaceAllString(owned, ",$1"), ",")
	return gtid.ParseSet(ownerIDs.ReplaceAllString(separated, ""))
}

// inMemory returns the executed GTIDs (@@gtid_executed), and the GTIDs of the transactions that are
// being committed (@@gtid_owned). Both are needed, because InnoDB can write a GTID to
// mysql.gtid_executed shortly before the server counts it as executed. The two sets together
// include every GTID that the server had written to that table before the call.
func (g *GTIDTable) inMemory(ctx context.Context) (executed, committing *gtid.Set, err error) {
	var owned string
	if err := g.QueryRow(ctx, "read gtid_owned", "SELECT @@GLOBAL.gtid_owned", &owned); err != nil {
		return nil, nil, err
	}
	if committing, err = parseOwned(owned); err != nil {
		return nil, nil, err
	}
	executed, _, err = g.ExecutedInBatches(ctx)
	return executed, committing, err
}

// replaceRows rewrites the table in one transaction. The transaction locks all rows, so the
// server's own changes to the table wait until it commits.
func (g *GTIDTable) replaceRows(ctx context.Context, conn *sql.Conn) error {
	for _, statement := range []string{"SET TRANSACTION ISOLATION LEVEL REPEATABLE READ", "BEGIN"} {
		if err := ExecOn(ctx, conn, "begin", statement); err != nil {
			return err
		}
	}
	stored, _, err := readGTIDTable(ctx, conn, " FOR UPDATE")
	if err != nil {
		return err
	}
	content, committing, err := g.inMemory(ctx)
	if err != nil {
		return err
	}
	content = content.Clone()
	content.Union(stored.Intersect(committing))
	statements := []string{"DELETE FROM mysql.gtid_executed"}
	for source, intervals := range content.Sources() {
		var rows []string
		for _, in := range intervals {
			rows = append(rows, fmt.Sprintf("('%s', '%s', %d, %d)", source.UUID, source.Tag, in.First, in.Last))
		}
		statements = append(statements,
			"INSERT INTO mysql.gtid_executed (source_uuid, gtid_tag, interval_start, interval_end) VALUES "+strings.Join(rows, ", "))
	}
	for _, statement := range append(statements, "COMMIT") {
		if err := ExecOn(ctx, conn, "replace the rows", statement); err != nil {
			return err
		}
	}
	g.seen = content
	g.foreign = foreignRows{}
	return nil
}

// readGTIDTable returns the GTIDs in mysql.gtid_executed, and reports whether all rows are valid.
func readGTIDTable(ctx context.Context, db table.Queryer, clause string) (set *gtid.Set, valid bool, err error) {
	rows, err := db.QueryContext(ctx, "SELECT source_uuid, gtid_tag, interval_start, interval_end FROM mysql.gtid_executed"+clause)
	if err != nil {
		return nil, false, fmt.Errorf("read mysql.gtid_executed: %w", err)
	}
	defer rows.Close()
	set, valid = &gtid.Set{}, true
	for rows.Next() {
		var uuid, tag string
		var in gtid.Interval
		if err := rows.Scan(&uuid, &tag, &in.First, &in.Last); err != nil {
			return nil, false, fmt.Errorf("read mysql.gtid_executed: %w", err)
		}
		if source, err := gtid.ParseUUID(uuid); err == nil && (tag == "" || gtid.ValidTag(tag)) && 0 < in.First && in.First <= in.Last {
			set.AddInterval(gtid.Source{UUID: source, Tag: tag}, in)
		} else {
			valid = false
		}
	}
	return set, valid, rows.Err()
}
