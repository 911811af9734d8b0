package binlog

import (
	"encoding/binary"
	"fmt"
	"time"
)

// CommitTime returns the commit time in a GTID or anonymous GTID event. It has microsecond
// precision, and comes from the clock of the server that wrote the event.
func CommitTime(event []byte) (time.Time, error) {
	b, err := body(event, GTID, AnonymousGTID, GTIDTagged)
	if err != nil {
		return time.Time{}, fmt.Errorf("read commit time: %w", err)
	}
	micros, ok := uint64(0), false
	if Type(event[4]) != GTIDTagged {
		if ok = len(b) >= classicFixed+7; ok {
			micros = binary.LittleEndian.Uint64(b[classicFixed-1:]) >> 8 &^ (1 << 55)
		}
	} else {
		var value []byte
		value, ok = taggedField(b, fieldCommitTime)
		micros = (&serialReader{b: value}).unsigned()
	}
	if !ok {
		return time.Time{}, fmt.Errorf("read commit time: there is none: %w", ErrMalformed)
	}
	return time.UnixMicro(int64(micros)).UTC(), nil
}
