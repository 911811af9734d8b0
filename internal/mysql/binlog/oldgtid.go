package binlog

import (
	"fmt"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
)

// ParseOldGTID parses a complete event of type GTID or AnonymousGTID from MySQL 5.7 or later.
// Events from MySQL 5.7 have neither a transaction length nor a commit time, so Length is 0 for
// them. For an anonymous transaction, the GTID is zero.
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
		return t.checkGTID(event)
	}
	return parseFixed(b).checkGTID(event)
}

// checkGTID validates the transaction's GTID. If the event is an anonymous GTID event, it sets the
// GTID to zero instead.
func (t Transaction) checkGTID(event []byte) (Transaction, error) {
	if Type(event[4]) == AnonymousGTID {
		t.GTID = gtid.GTID{}
		return t, nil
	}
	if t.GTID.GNO < 1 || t.GTID.GNO > gtid.MaxGNO {
		return Transaction{}, fmt.Errorf("parse %v event: number %d: %w", Type(event[4]), t.GTID.GNO, ErrMalformed)
	}
	return t, nil
}
