package binlog

import (
	"encoding/binary"
	"fmt"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
)

// ParseOldGTID reads a whole event of type GTID or AnonymousGTID, also of a server that does not
// write everything that ParseGTID needs: 5.7 says neither the transaction's length, which is 0
// then, nor when it was committed. Without a GTID the number is 0.
func ParseOldGTID(event []byte) (Transaction, error) {
	b, err := body(event, GTID, AnonymousGTID)
	if err != nil {
		return Transaction{}, err
	}
	if len(b) < classicFixed || b[25] != clockType {
		return Transaction{}, fmt.Errorf("parse gtid event: body of %d bytes without a logical clock: %w", len(b), ErrMalformed)
	}
	if len(b) > classicFixed+7 {
		t, err := parseClassic(b)
		if err != nil {
			return Transaction{}, fmt.Errorf("parse gtid event: %w", err)
		}
		return t.named(event)
	}
	le := binary.LittleEndian
	t := Transaction{LastCommitted: int64(le.Uint64(b[26:])), SequenceNumber: int64(le.Uint64(b[34:]))}
	copy(t.GTID.UUID[:], b[1:])
	t.GTID.GNO = int64(le.Uint64(b[17:]))
	return t.named(event)
}

// named checks the name of the transaction that an event begins.
func (t Transaction) named(event []byte) (Transaction, error) {
	if Type(event[4]) == AnonymousGTID {
		t.GTID = gtid.GTID{}
		return t, nil
	}
	if t.GTID.GNO < 1 || t.GTID.GNO > gtid.MaxGNO {
		return Transaction{}, fmt.Errorf("parse gtid event: number %d: %w", t.GTID.GNO, ErrMalformed)
	}
	return t, nil
}
