package undo

import (
	"github.com/phxsql/phxsql/internal/mysql/rowevent"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// maxDeletionBytes limits the memory for the keys of the rows that one transaction has deleted; see
// the type deletions. Beyond the limit, the keys are forgotten, and a foreign key cascade can then
// be reported as a conflict.
const maxDeletionBytes = 16 << 20

// deletions tracks which rows a transaction deletes after the change that is currently being
// examined. It holds the keys of those rows.
//
// This prevents a false conflict when a foreign key cascade leads back to the row that is being
// deleted. For example, a row refers to itself with ON DELETE SET NULL. MySQL first logs the
// cascaded update of that row. It then logs the deletion, with a row image from before the update.
// The two images do not fit together, although no other transaction can have changed the locked row
// in between.
type deletions struct {
	transaction uint64
	keys        map[string]bool
	size        int
}

// mark sets s.superseded if the transaction that made the row change s later deleted the same row.
// It must be called for the row changes of a table in reverse log order.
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
