// Package pace tells background work, such as clones and consistency checks, whether it slows down
// commits. It has no clock or goroutine.
package pace

import "time"

const (
	// Commits may take a tenth longer than usual, plus the uncertainty of the measurement.
	slack = 10
	grace = 300 * time.Microsecond
	// memory is the smoothing factor of the baseline: a new measurement has the weight 1/memory.
	memory = 16
)

// Baseline is the usual commit latency without the background work. Zero means unknown.
type Baseline time.Duration

// Learn adds a measurement that was taken without the background work.
func (b *Baseline) Learn(commit time.Duration) {
	if *b == 0 {
		*b = Baseline(commit)
	}
	*b += (Baseline(commit) - *b) / memory
}

// Exceeded reports whether a commit latency is noticeably above a known baseline.
func (b *Baseline) Exceeded(commit time.Duration) bool {
	return *b > 0 && commit > time.Duration(*b+*b/slack)+grace
}
