package flowcontrol

import (
	"testing"
	"time"

	"pgregory.net/rapid"
)

func TestMeterReports95thPercentileOfCommitLatency(t *testing.T) {
	var m meter
	m.rotate()
	if m.recent() != 0 {
		t.Errorf("nothing took %v", m.recent())
	}
	for n := range 100 {
		m.note(time.Millisecond)
		if n%10 == 0 {
			m.note(80 * time.Millisecond)
		}
	}
	m.rotate()
	if got := m.recent(); got < 60*time.Millisecond || got > 80*time.Millisecond {
		t.Errorf("95 of 100 took at most %v", got)
	}
	rapid.Check(t, func(t *rapid.T) {
		d := time.Duration(rapid.Int64Range(int64(commitFirst), int64(30*time.Second)).Draw(t, "d"))
		b := bucketOf(d)
		if bucketStart(b) > d || bucketStart(b+1) <= d {
			t.Fatalf("%v is in bucket %d from %v", d, b, bucketStart(b))
		}
	})
}
