package binlog

import (
	"encoding/binary"
	"fmt"
	"time"
)

// CommitTime returns the commit time in the GTID or anonymous GTID event at the start of events. It
// has microsecond precision, and comes from the clock of the server that wrote the event.
func CommitTime(events []byte) (time.Time, error) {
	event, _, err := Cut(events)
	if err == nil && !event.Type().IsGTID() && event.Type() != AnonymousGTID {
		err = errNotGTID
	}
	if err != nil {
		return time.Time{}, fmt.Errorf("read commit time: %w", err)
	}
	b := event.Body()
	micros := uint64(0)
	ok := false
	if event.Type() != GTIDTagged {
		if ok = len(b) >= classicFixed+7; ok {
			micros = binary.LittleEndian.Uint64(b[classicFixed-1:]) >> 8 &^ (1 << 55)
		}
	} else {
		var value []byte
		value, ok = taggedField(b, fieldCommitTime)
		micros = (&serialReader{b: value}).unsigned()
	}
	if !ok {
		return time.Time{}, fmt.Errorf("read commit time: the event has none: %w", ErrMalformed)
	}
	return time.UnixMicro(int64(micros)).UTC(), nil
}
