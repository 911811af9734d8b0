package relay

import (
	"context"
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/rowevent"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// These constants limit how often table definitions are read: once per lookUpCost statements on
// average, and lookUpBurst times in a row. Frequent DDL or very many tables therefore cannot make
// replication much slower than it is without batches.
const lookUpCost, lookUpBurst = 32, 64

// tableKinds remembers how the replica's tables may be batched. A table is not batched until its
// definition has been read. The zero value is ready to use.
type tableKinds struct {
	known map[table.Name]rowevent.TableKind
	due   []table.Name // the tables whose definitions are to be read next
	debt  int          // grows by lookUpCost with each definition that is read, and shrinks with each statement
}

func (k *tableKinds) of(t *rowevent.Table) rowevent.TableKind {
	name := table.Name{Schema: t.Schema, Name: t.Name}
	kind, ok := k.known[name]
	if k.debt = max(0, k.debt-1); !ok && k.debt < lookUpBurst*lookUpCost && !slices.Contains(k.due, name) {
		k.due, k.debt = append(k.due, name), k.debt+lookUpCost
	}
	return kind
}

// forget must be called after each statement that may change a definition.
func (k *tableKinds) forget() { clear(k.known) }

// lookUpTables reads the definitions that are due from the replica, after the replica has applied all
// DDL that was sent to it. It is called between two transactions. A table whose definition cannot be
// read stays unbatched until the next attempt.
func (d *dump) lookUpTables() error {
	k := &d.batcher.kinds
	for ; len(k.due) > 0; k.due = k.due[1:] {
		var kind rowevent.TableKind
		name, wait := k.due[0], d.mayAwaitApplier()
		failed, err := d.withHeartbeats(func(ctx context.Context, _ string) (err error) {
			kind, err = d.s.o.Batches.TableKind(ctx, d.sentThroughDDL.String(), wait, name)
			return err
		})
		switch {
		case err != nil:
			return err
		case failed != nil:
			d.s.logger.Debug("cannot read a table definition", telemetry.KeyName, name.String(), telemetry.KeyError, failed)
		case k.known == nil:
			k.known = map[table.Name]rowevent.TableKind{name: kind}
		default:
			k.known[name] = kind
		}
	}
	return nil
}
