package incidents

import (
	"context"
	"database/sql"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// The families of faults.
const (
	disk   = "disk"
	memory = "memory"
	crash  = "crash"
	locks  = "locks"
	storm  = "storm"
)

// secret is a value in the statements, which no event may show to a viewer.
const secret = "4111111111111103"

// kind is a kind of fault. In its statement, MARK stands for an identifier that is unique to the fault.
type kind struct {
	family, name, statement string
}

const crossJoin = " FROM shop.orders a, shop.orders b WHERE a.id <= 300 AND b.note <> '" + secret + "'" // 1.1 GB of notes

// cachePerUpdate is what an update of all orders adds to the binary log cache, in bytes.
const cachePerUpdate = 1000 * 2 * 3840

var kinds = []kind{
	{disk, "temporary-table", "SELECT COUNT(*) MARK FROM (SELECT a.id, b.note" + crossJoin + " LIMIT 900000) report"},
	{disk, "sort", "SELECT label MARK FROM shop.labels ORDER BY id % 1000"},
	{disk, "table-copy", "ALTER TABLE shop.orders ADD MARK LONGTEXT AS (REPEAT(note, 300)) STORED"},
	{disk, "index", "ALTER TABLE shop.labels ADD INDEX MARK (label)"},
	{disk, "insert", "INSERT INTO shop.copies (note) SELECT b.note MARK" + crossJoin},
	// Only the binary log cache grows much, because it has all columns of each row.
	{disk, "transaction", "UPDATE shop.orders MARK SET n = n + 1"},
	{memory, "aggregate", "SELECT JSON_LENGTH(JSON_ARRAYAGG(b.note)) MARK" + crossJoin},
	// MySQL cannot interrupt the evaluation of one expression.
	{memory, "expression", "SELECT 0" + strings.Repeat(" + CRC32(REPEAT(note, 15000))", 16) + " FROM shop.orders MARK WHERE id = 1"},
	{crash, "crashing-read", "SELECT SLEEP(20) MARK FROM shop.stock WHERE n <> " + secret},
	{crash, "crashing-write", "UPDATE shop.stock MARK SET n = n + 1 + SLEEP(20)"},
	{locks, "row-lock", "UPDATE shop.stock MARK SET n = n + 1"},
	{locks, "table-lock", "LOCK TABLES shop.stock MARK READ"},
	{locks, "global-lock", "FLUSH TABLES WITH READ LOCK"},
	{storm, "storm", "SELECT SLEEP(2) MARK"},
}

// fault is one occurrence of a kind.
type fault struct {
	kind
	mark       string // identifies the statement in the cluster's reports
	retries    bool   // whether the client repeats a statement that has failed
	onFollower bool
	port       int   // the node that the client connects to, if not onFollower
	room       int64 // the bytes of disk space or memory that are left
	cache      int64 // the size of a transaction's binary log cache
}

// newFault derives a fault of one of the given kinds from a seed.
func newFault(seed uint64, from []kind) fault {
	r := rand.New(rand.NewPCG(seed, 1))
	f := fault{kind: from[r.IntN(len(from))], mark: fmt.Sprintf("fault_%d_", seed), retries: r.IntN(2) == 0, port: r.IntN(3), room: (130 + r.Int64N(60)) << 20}
	f.cache = 2 * f.room / 3 // the cache fits, but its copy in the binary log does not
	f.onFollower = strings.HasPrefix(f.statement, "SELECT") && f.family != storm && r.IntN(4) == 0
	f.statement = strings.ReplaceAll(f.statement, "MARK", f.mark)
	if f.family == locks { // the statement has finished, so the report names the idle session
		f.mark = "held by session"
	}
	return f
}

// kindsNamed returns the kinds with the given names or families.
func kindsNamed(names ...string) []kind {
	return slices.DeleteFunc(slices.Clone(kinds), func(k kind) bool { return !slices.Contains(names, k.name) && !slices.Contains(names, k.family) })
}

// lasts reports whether the fault continues until the drill ends it.
func (f fault) lasts() bool { return f.family == locks || f.family == storm }

// submission is one attempt of the offending client.
type submission struct {
	at  time.Time
	err error
}

// inject runs the fault's clients, until they give up or ctx ends. Their pool stays open until the test ends.
func (f fault) inject(ctx context.Context, t *testing.T, s *system, addr string) []submission {
	db := fixture.OpenAs(t, addr, offender, password)
	if f.lasts() {
		defer db.Close()
		return []submission{{time.Now(), f.crowd(ctx, t, db, addr)}}
	}
	if f.family == crash {
		for _, m := range s.machines {
			defer every(ctx, 50*time.Millisecond, func(ctx context.Context) { f.crashServer(ctx, m) })()
		}
	}
	var all []submission
	for {
		for db.PingContext(ctx) != nil { // the server is restarting
			if retry.Sleep(ctx, 50*time.Millisecond) != nil {
				return all
			}
		}
		last := submission{time.Now(), f.submit(ctx, db)}
		all = append(all, last)
		if last.err == nil || !f.retries || len(all) == 3 || retry.Sleep(ctx, 200*time.Millisecond) != nil {
			return all
		}
	}
}

func (f fault) submit(ctx context.Context, db *sql.DB) error {
	if f.name != "transaction" {
		_, err := db.ExecContext(ctx, f.statement)
		return err
	}
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	for range f.cache / cachePerUpdate {
		if _, err := tx.ExecContext(ctx, f.statement); err != nil {
			return err
		}
	}
	_, err = tx.ExecContext(ctx, "COMMIT") // unlike Commit, this can be canceled if the server hangs
	return err
}

// crashServer causes a segmentation fault in the thread that executes the statement, as a defect would.
func (f fault) crashServer(ctx context.Context, m *machine) {
	var thread int
	query := "SELECT thread_os_id FROM performance_schema.threads WHERE processlist_state = 'User sleep' AND INSTR(processlist_info, '" + f.mark + "')"
	if m.admin.QueryRowContext(ctx, query).Scan(&thread) != nil || m.signal(thread, unix.SIGSEGV) != nil {
		return
	}
	for range retry.Every(ctx, 20*time.Millisecond) { // a second signal would cut the crash report short
		if m.signal(thread, 0) != nil {
			return
		}
	}
}

// crowd runs a connection storm, or writers behind a forgotten lock, until ctx ends.
func (f fault) crowd(ctx context.Context, t *testing.T, db *sql.DB, addr string) error {
	clients, statement := 3*maxConnections, f.statement
	if f.family == locks {
		blocker, err := db.Conn(ctx)
		if err != nil {
			return err
		}
		defer blocker.Close()
		for _, step := range []string{"SET autocommit = 0", f.statement} {
			if _, err := blocker.ExecContext(ctx, step); err != nil {
				return err
			}
		}
		clients, statement = 20, "UPDATE shop.stock SET n = n + 1"
		db = fixture.OpenAs(t, addr, "bystander", password)
		defer db.Close()
	}
	db.SetMaxIdleConns(clients)
	var wg sync.WaitGroup
	for range clients {
		wg.Go(func() {
			for ctx.Err() == nil {
				_, err := db.ExecContext(ctx, statement)
				if err != nil && (!f.retries || retry.Sleep(ctx, 500*time.Millisecond) != nil) {
					return
				}
			}
		})
	}
	wg.Wait()
	return nil
}
