package determinism

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/systemschema"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/proxy/programs"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// An event is refused only for what is known when it is defined. Its tables and procedures can
// change later, and it can be older than a rule. The master therefore examines all events again
// when one of them commits after DDL.
//
// The Performance Schema does not show the variables of an event's session. The examination
// therefore also determines the time zone that the log needs for an event's transaction.

// eventFindings is the result of examining all events.
type eventFindings struct {
	doubts     doubts
	changeZone bool // an event may change its time zone within a transaction
	// zones has the time zone in which events write to each table that depends on it, by
	// foldedName. The value is "" if that zone is not always the same, or is computed.
	zones map[string]string
}

// zoneOf returns the one zone in which events write to the tables, or "".
func (f eventFindings) zoneOf(tables []table.Name) string {
	common, restricted := f.zones[foldedName(anyTable)]
	for _, name := range tables {
		own := f.zones[foldedName(name)]
		if restricted && own != common {
			return ""
		}
		common, restricted = own, true
	}
	return common
}

func (f eventFindings) doubt(name table.Name) bool {
	return slices.ContainsFunc(f.doubts.tables, func(other table.Name) bool { return foldedName(name) == foldedName(other) })
}

// isUnseen reports whether a transaction comes from a session without a client, such as an event's.
func (a *Amender) isUnseen(begin []byte) bool {
	o, connection := &a.m.o, queryevent.Connection(begin)
	return a.isOwn(begin) && o.Reported(connection, timeZone).Reset.IsZero() && o.Variables(connection).Reset.IsZero()
}

// zoneOfEvent returns the time zone to log for a transaction, if it is an event's and that zone is
// known.
func (a *Amender) zoneOfEvent(ctx context.Context, begin, rest []byte) string {
	m := a.m
	if findings, known := lookup(&m.tables, &m.tables.events, m.index()); (known && len(findings.zones) == 0) || !a.isUnseen(begin) {
		return ""
	}
	candidates, connection := a.zonedTables(ctx, rest), queryevent.Connection(begin)
	candidates = slices.DeleteFunc(candidates, func(name table.Name) bool {
		return name.Schema == systemschema.Name || !a.awaitTraits(ctx, []byte(name.Schema), []byte(name.Name)).zoned
	})
	if len(candidates) == 0 {
		return ""
	}
	findings, err := inspect(ctx, m, func(ctx context.Context) (eventFindings, error) {
		workers, err := table.Strings(ctx, m.o.Server.DB(), fmt.Sprintf(
			"SELECT 1 FROM performance_schema.threads WHERE processlist_id = %d AND name = 'thread/sql/event_worker'", connection))
		if len(workers) == 0 {
			return eventFindings{}, err
		}
		return m.examineEvents(ctx)
	})
	found := findings.zoneOf(candidates)
	if err != nil || (found == "" && findings.changeZone) {
		m.suspect(candidates)
	}
	return found
}

// resolveDoubtsOfEvents has the tables of a transaction compared if an event puts them in doubt. It
// does not wait.
func (a *Amender) resolveDoubtsOfEvents(ctx context.Context, begin, rest []byte) {
	m := a.m
	if findings, known := lookup(&m.tables, &m.tables.events, m.index()); (known && len(findings.doubts.tables) == 0 && !findings.doubts.all) ||
		!a.isUnseen(begin) {
		return
	}
	written, zoned := mappedTables(rest), a.zonedTables(ctx, rest)
	queued := a.inBackground(func() {
		findings, err := m.examineEvents(ctx)
		if err != nil && ctx.Err() == nil {
			m.o.Logger.Warn("events not examined; the tables will be compared", telemetry.KeyName, fmt.Sprint(written), telemetry.KeyError, err)
			findings.doubts.tables = written
		}
		written = slices.DeleteFunc(slices.Clone(written), func(name table.Name) bool {
			return !findings.doubt(name) && (!findings.doubts.all || !slices.Contains(zoned, name))
		})
		if len(written) > 0 {
			m.suspect(written)
		}
	})
	if !queued {
		m.suspect(written)
	}
}

// examineEvents applies the rules for rows to all events.
func (m *Master) examineEvents(ctx context.Context) (eventFindings, error) {
	index := m.index()
	return cached(ctx, m, &m.tables.events, index, func() (eventFindings, error) {
		events, err := table.Strings(ctx, m.o.Server.DB(), "SELECT event_schema, event_name, time_zone FROM information_schema.events")
		x := &examination{m: m, ctx: ctx, informed: true, zones: map[string]string{}}
		for i := 0; i < len(events) && err == nil; i++ {
			err = x.event(index, table.Name{Schema: events[i][0], Name: events[i][1]}, events[i][2])
		}
		for name, zone := range x.zones { // a follower would stop at an invalid zone
			valid, failure := table.Strings(ctx, m.o.Server.DB(), "SELECT 1 FROM DUAL WHERE CONVERT_TZ(NOW(), '+00:00', "+sqltext.Text(zone)+")")
			err = cmp.Or(err, failure)
			if len(valid) == 0 {
				x.zones[name] = ""
			}
		}
		return eventFindings{x.doubts, x.changeZone, x.zones}, err
	})
}

// event examines one event. It uses SHOW CREATE, because INFORMATION_SCHEMA shows a body without
// the escape characters of its string literals.
func (x *examination) event(index *programs.Index, name table.Name, zone string) error {
	shown, err := table.FirstRecord(x.ctx, x.m.o.Server.DB(), "SHOW CREATE EVENT "+name.Quoted())
	const noSuchEvent = 1539
	if wire.HasCode(err, noSuchEvent) { // it has just run for the last time
		return nil
	}
	if err != nil {
		return err
	}
	x.schema, x.session = name.Schema, variables{timeZone: zone}
	script := rewrite.ScriptOf(shown["create event"], sqltext.Mode{}.WithSQLMode(shown["sql_mode"]))
	return x.judge(index.Expand(script, programs.Session{Schema: name.Schema, Prepared: func(string) string { return "" }}))
}

// noteWrite records the zone in which an event writes to a table that depends on it.
func (x *examination) noteWrite(name table.Name, zone string) {
	if earlier, found := x.zones[foldedName(name)]; strings.HasPrefix(zone, symbolPrefix) || (found && earlier != zone) {
		zone = ""
	}
	x.zones[foldedName(name)] = zone
}
