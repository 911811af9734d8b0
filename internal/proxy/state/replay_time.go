package state

import (
	"encoding/binary"
	"regexp"
	"time"
)

// The proxy's clock gives the second in which a statement began, but not the microsecond. Applications that store
// CURRENT_TIMESTAMP(6) often read the row back, and that response reveals the exact time. A wrong guess can do no
// more than make a response differ.

// maxClockError is how far a time in a response may be from a statement's execution to be taken for its start.
const maxClockError = 50 * time.Millisecond

// maxReadBackDistance is how many statements before a response are considered.
const maxReadBackDistance = 64

// startTimes returns the time on the server's clock at which each step is assumed to have begun.
func (r *Replay) startTimes(offset time.Duration) []time.Time {
	now := time.Now()
	estimates := make([]time.Time, len(r.steps))
	times := make([]time.Time, len(r.steps))
	errors := make([]time.Duration, len(r.steps))
	for i := range r.steps {
		estimates[i] = now.Add(offset - now.Sub(r.steps[i].began))
		times[i], errors[i] = estimates[i], maxClockError
		for _, seconds := range fractionalSeconds(r.transcript.bytes(r.steps[i].row)) {
			nearest, least := -1, maxClockError
			for j := max(0, i-maxReadBackDistance); j <= i; j++ {
				delay := withSeconds(estimates[j], seconds).Sub(estimates[j])
				if distance := max(-delay, delay-r.steps[j].took, 0); r.steps[j].timed && distance < least {
					nearest, least = j, distance
				}
			}
			if nearest >= 0 && least < errors[nearest] {
				times[nearest], errors[nearest] = withSeconds(estimates[nearest], seconds), least
			}
		}
	}
	return times
}

// withSeconds returns the time nearest to t that is the given duration past a full minute.
func withSeconds(t time.Time, seconds time.Duration) time.Time {
	return t.Add(-seconds).Round(time.Minute).Add(seconds)
}

var textSeconds = regexp.MustCompile(`\d\d:\d\d:(\d\d\.\d{3,6})`)

// fractionalSeconds returns the seconds of what seem to be times with a fraction in a row of either protocol.
// They do not depend on the time zone.
func fractionalSeconds(row []byte) (all []time.Duration) {
	for _, match := range textSeconds.FindAllSubmatch(row, -1) {
		seconds, _ := time.ParseDuration(string(match[1]) + "s") // the pattern admits only valid ones
		all = append(all, seconds)
	}
	// 0b | year u16 | month | day | hour | minute | second | microsecond u32
	const size = 11
	for ; len(row) > size; row = row[1:] {
		microseconds := time.Duration(binary.LittleEndian.Uint32(row[8:])) * time.Microsecond
		if row[0] == size && row[3] <= 12 && row[7] < 60 && microseconds < time.Second {
			all = append(all, time.Duration(row[7])*time.Second+microseconds)
		}
	}
	return all
}
