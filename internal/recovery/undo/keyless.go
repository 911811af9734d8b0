package undo

import (
	"context"
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

const (
	// keylessBytes limits the memory of a batch for a table without a key. The server scans the
	// table once per batch, so batches are as large as the agent's memory allows.
	keylessBytes = 32 << 20
	// pairOverhead is the estimated memory use of one row change in a batch (see the type pair) in
	// bytes, not counting its row images.
	pairOverhead = 120
	// unpackBytes limits the total size of the row images that are decoded at a time.
	unpackBytes = 128 << 10
)

// keyless reverts the changes of a table without a unique NOT NULL key. In such a table, a row is
// identified by all its columns. For each batch, keyless computes which rows must be removed and
// which must be added. It removes the former with one Delete_rows event, and then inserts the
// latter.
//
// It does not use Update_rows events. The server applies the rows of such an event in table order
// rather than in event order, which can violate a nullable unique key.
type keyless struct {
	*pass
	*target
	reinserted map[uint64]int // see rowCensus.markConflicts
}

func (k keyless) revert(ctx context.Context) error {
	var batch []pair
	memory, deleted := 0, 0
	err := k.changes.each(func(record []byte) error {
		p, err := k.pair(record)
		if err == nil && (memory > keylessBytes || deleted+len(p.from) > min(keylessBytes/4, k.maxEvents/4)) {
			err = k.revertBatch(ctx, batch)
			batch = nil
			memory = 0
			deleted = 0
		}
		if len(k.references) > 0 {
			p.conflict = k.dependency(k.action(p))
		}
		batch = append(batch, p)
		memory = memory + len(record) + pairOverhead
		deleted = deleted + len(p.from)
		return err
	})
	if err != nil {
		return err
	}
	return k.revertBatch(ctx, batch)
}

func (k keyless) revertBatch(ctx context.Context, batch []pair) error {
	switch err := k.writeBatch(ctx, batch); {
	case wire.HasCode(err, wire.CodeRowNotFound):
		return refuse("add a primary key on existing columns",
			"MySQL cannot locate rows of %v by their images, "+
				"as happens without a primary key if a table has a SPATIAL index or generated columns that depend on the session", k.name)
	case violation(err) != "":
		return refuse("change that row first", "a row of %v cannot be restored: %q", k.name, violation(err))
	case err != nil:
		return err
	}
	for _, p := range batch {
		if err := k.recordAction(k.target, k.action(p)); err != nil {
			return err
		}
	}
	return nil
}

// writeBatch applies those changes of a batch whose rows exist. Finding the missing rows takes a
// scan of the table, so it first assumes that there are none.
func (k keyless) writeBatch(ctx context.Context, batch []pair) error {
	if !k.incomplete && len(k.laterCopies) == 0 && !slices.ContainsFunc(batch, pair.skipped) {
		err := k.writeNet(ctx, batch)
		if !wire.HasCode(err, wire.CodeRowNotFound) {
			k.unscanned = appendNew(k.unscanned, k.target)
			return err
		}
		k.incomplete = true // the failed statement was the first of the batch, so nothing was written
	}
	if err := k.markMissing(ctx, batch); err != nil {
		return err
	}
	k.conflicted = k.conflicted || slices.ContainsFunc(batch, pair.skipped)
	return k.writeNet(ctx, batch)
}

// writeNet applies the net effect of a batch.
func (k keyless) writeNet(ctx context.Context, batch []pair) error {
	surplus := k.encoder(k.target)
	missing := netEffect(batch, func(image string) { surplus.Add(unpack(image), nil) })
	// Delete with the default session variables, such as the default time zone, because followers
	// use the defaults to search for the deleted rows. With other values, the master could find a
	// row that the followers cannot find, and replication would fail.
	if err := k.apply(ctx, k.target, surplus, table.Variables{}); err != nil {
		return err
	}
	return k.insert(ctx, missing)
}

// insert decodes the row images and inserts them, a few at a time.
func (k keyless) insert(ctx context.Context, images []string) error {
	var edits []edit
	size := 0
	for _, packed := range images {
		if size += len(packed); size > min(unpackBytes, k.maxEvents/4) {
			if err := k.write(ctx, k.target, edits); err != nil {
				return err
			}
			edits, size = nil, len(packed)
		}
		image := unpack(packed)
		edits = append(edits, edit{after: image, result: image})
	}
	return k.write(ctx, k.target, edits)
}

// markMissing marks the changes in a batch that cannot be reverted, because the table no longer has
// the row that the change produced. It locks and reads all rows, and compares their hashes. A hash
// collision does no harm, because the server compares all bytes when it deletes a row.
func (k keyless) markMissing(ctx context.Context, batch []pair) error {
	census := newRowCensus(k.target, k.identity, batch)
	if err := k.read(ctx, k.conn, k.identity, table.Filter{Where: "TRUE FOR UPDATE"}, census.add); err != nil {
		return err
	}
	if err := k.later.catchUp(ctx); err != nil {
		return err
	}
	census.markConflicts(batch, k.reinserted)
	return nil
}
