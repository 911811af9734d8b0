package state

import (
	"encoding/binary"
	"regexp"
	"time"
)

// A statement began at some time between its command and its response. A replay assumes the earliest, unless a
// later response shows a time in that interval: applications that store CURRENT_TIMESTAMP often read the row back.

// maxReadBackDistance is how many statements before a response are considered.
const maxReadBackDistance = 64

// startTimes returns the time on the old master's clock at which each step is assumed to have begun.
func (r *Replay) startTimes(offset time.Duration) []time.Time {
	now := time.Now()
	sent := make([]time.Time, len(r.steps))
	times := make([]time.Time, len(r.steps))
	for i := range r.steps {
		sent[i] = now.Add(offset - now.Sub(r.steps[i].began)).Round(0)
		times[i] = sent[i]
		for _, seconds := range secondsIn(r.transcript.bytes(r.steps[i].row)) {
			for j := max(0, i-maxReadBackDistance); j <= i; j++ {
				// Of two times, the earlier can be the truncated form of the later.
				if seen := withSeconds(sent[j], seconds); seen.After(times[j]) && seen.Sub(sent[j]) <= r.steps[j].took {
					times[j] = seen
				}
			}
		}
	}
	return times
}

// withSeconds returns the time nearest to t that is the given duration past a full minute.
func withSeconds(t time.Time, seconds time.Duration) time.Time {
	return t.Add(-seconds).Round(time.Minute).Add(seconds)
}

var textSeconds = regexp.MustCompile(`\d\d:\d\d:(\d\d(\.\d{1,6})?)`)

// secondsIn returns the seconds of what seem to be times in a row of either protocol. They do not depend on the
// time zone.
func secondsIn(row []byte) (all []time.Duration) {
	for _, match := range textSeconds.FindAllSubmatch(row, -1) {
		seconds, _ := time.ParseDuration(string(match[1]) + "s") // the pattern admits only valid ones
		all = append(all, seconds)
	}
	// length | year u16 | month | day | hour | minute | second | microsecond u32, if it is not 0
	const short, long = 7, 11
	for ; len(row) > short; row = row[1:] {
		seconds := time.Duration(row[short]) * time.Second
		switch {
		case row[3] > 12 || seconds >= time.Minute:
		case row[0] == short:
			all = append(all, seconds)
		case row[0] == long && len(row) > long:
			all = append(all, seconds+time.Duration(binary.LittleEndian.Uint32(row[short+1:]))*time.Microsecond)
		}
	}
	return all
}
