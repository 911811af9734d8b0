package queryevent

import "time"

// AppendEmpty calls EmptyReplacement.
func AppendEmpty(_, events []byte, _ uint32, now time.Time) ([]byte, error) {
	return EmptyReplacement(events, now)
}
