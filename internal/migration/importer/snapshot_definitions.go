package importer

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/reconnect"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/retry"
)

// A consistent snapshot does not cover object definitions, so the import reads them twice: before
// and after the snapshot starts. Equal results are not enough: if a table is created just before
// the snapshot starts and dropped right afterward, both readings miss it. Status variables such as
// Com_create_table must therefore also show that no other session has run DDL in between.

const (
	// The import reads the definitions again if the source's statement counters show concurrent
	// DDL. These counters also count DDL on temporary tables and excluded schemas, so they may
	// never stop increasing. The import therefore retries at most maxDDLWaits times, with a delay
	// of ddlWait. After that, it ignores the counters and requires only that two readings are
	// equal.
	maxDDLWaits = 5
	ddlWait     = time.Second
)

// ddlCounter matches the status variables that count the statements that can change a definition.
var ddlCounter = regexp.MustCompile(`^Com_(create_|alter_|drop_|rename_|grant|revoke)`)

// definitionsReading is the result of reading all definitions once.
type definitionsReading struct {
	objects []Object
	// These counts reveal whether another session ran DDL while the definitions were read. The
	// fields first and last hold the server's count of DDL statements before and after the reading.
	// The reading itself runs some DDL on temporary tables, and the field own counts those
	// statements.
	first, last, own int64
}

// overlapsDDL reports whether another session has run DDL during or between two readings of the
// definitions. The receiver is the earlier reading.
func (r definitionsReading) overlapsDDL(later definitionsReading) bool {
	return later.last-r.first != r.own+later.own
}

func (o *Source) readDefinitions(ctx context.Context) (r definitionsReading, err error) {
	conn, err := o.session(ctx)
	if err != nil {
		return r, err
	}
	defer reconnect.Discard(conn)
	first, ownFirst, err := countDDL(ctx, conn)
	if err != nil {
		return r, err
	}
	if r.objects, err = o.definitionsIn(ctx, conn); err != nil {
		return r, err
	}
	last, ownLast, err := countDDL(ctx, conn)
	r.first = first
	r.last = last
	r.own = ownLast - ownFirst
	return r, err
}

// countDDL returns how many DDL statements the server and the session have started.
func countDDL(ctx context.Context, conn *sql.Conn) (global, session int64, err error) {
	for scope, sum := range map[string]*int64{"GLOBAL": &global, "SESSION": &session} {
		counters, err := table.Strings(ctx, conn, "SHOW "+scope+" STATUS LIKE 'Com%'")
		if err != nil {
			return 0, 0, fmt.Errorf("count the DDL statements on the source server: %w", err)
		}
		for _, c := range counters {
			if n, err := strconv.ParseInt(c[1], 10, 64); err == nil && ddlCounter.MatchString(c[0]) {
				*sum += n
			}
		}
	}
	return global, session, nil
}

// snapshotWithDefinitions starts a snapshot, and returns the definitions as of its position.
func (c *copier) snapshotWithDefinitions(ctx context.Context) ([]Object, *snapshot, error) {
	before, err := c.source.readDefinitions(ctx)
	for changes, waits := 0, 0; err == nil && changes < maxRounds; {
		var s *snapshot
		if s, err = c.source.awaitSnapshot(ctx, c.o.Workers+1, c.o.OnMessage); err != nil {
			break
		}
		var after definitionsReading
		switch after, err = c.source.readDefinitions(ctx); {
		case err != nil || checksumAll(after.objects) != checksumAll(before.objects):
			s.close()
			before, changes = after, changes+1
		case !c.source.hasPositions() || !before.overlapsDDL(after):
			return after.objects, s, nil
		case waits == maxDDLWaits:
			c.o.OnMessage("the source server keeps running DDL, possibly on temporary tables: if an object existed only while the snapshot " +
				"started, the copy lacks it, and replication pauses at its next change")
			return after.objects, s, nil
		default:
			s.close()
			waits++
			if err = retry.Sleep(ctx, ddlWait); err == nil {
				before, err = c.source.readDefinitions(ctx)
			}
		}
	}
	if err == nil {
		err = hint.Add(errors.New("definitions on the source server keep changing"), "wait until the DDL has ended, then run the same command again")
	}
	return nil, nil, err
}
