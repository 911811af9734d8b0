package undo

import (
	"github.com/phxsql/phxsql/internal/mysql/rowevent"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// maxDeletionBytes limits the memory in which the type deletions tracks the rows that one
// transaction has deleted. Beyond the limit, the tracked rows are forgotten. The undo may then
// report a false conflict for a row that a foreign key cascade has changed.
const maxDeletionBytes = 16 << 20

// deletions holds the keys of the rows that a transaction deletes. An undo examines the
// transaction's changes from last to first, so it can tell for each change whether the row was
// deleted afterward.
//
// This prevents a false conflict when a foreign key cascade changes the row that is being deleted.
// For example, a row refers to itself with ON DELETE SET NULL. MySQL first logs the cascaded update
// of that row. It then logs the deletion, but with a row image from before the update. The update's
// after-image thus differs from the deletion's before-image, which normally indicates a conflict.
// Here it does not, because the row was locked, and no other transaction can have changed it.
type deletions struct {
	transaction uint64
	keys        map[string]bool
	size        int
}

// mark sets s.superseded if the row that s changes is deleted later in the same transaction. It
// must be called for the row changes of a table in reverse log order.
func (d *deletions) mark(s *step, key []int) {
	if d.transaction != s.transaction || d.size > maxDeletionBytes {
		*d = deletions{transaction: s.transaction, keys: map[string]bool{}}
	}
	const entryBytes = 64
	switch from, to := rawKey(s.from, key), rawKey(s.to, key); from {
	case "":
		s.superseded, d.keys[to] = d.keys[to], true
		d.size += entryBytes + len(to)
	case to:
		s.superseded = d.keys[from]
	default: // this change inserted the row or altered its key, so earlier changes under that key concern a different row
		delete(d.keys, from)
	}
}

// rawKey encodes the key columns of an image. It returns "" for a nil image.
func rawKey(image rowevent.Image, key []int) string {
	if image == nil {
		return ""
	}
	var b []byte
	for _, i := range key {
		b = append(wire.AppendLenenc(b, uint64(len(image[i].Bytes))), image[i].Bytes...)
	}
	return string(b)
}
