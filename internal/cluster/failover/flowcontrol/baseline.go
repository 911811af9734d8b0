package flowcontrol

import "time"

const (
	// Commit latency counts as normal if it exceeds the baseline by at most baseline/baselineSlack
	// (10%) plus baselineGrace. The latter allows for measurement noise.
	baselineSlack = 10
	baselineGrace = 300 * time.Microsecond
	// baselineMemory is the smoothing factor of the baseline: a new measurement has the weight
	// 1/baselineMemory.
	baselineMemory = 16
)

// Baseline is the usual commit latency when no background work, such as a clone or a consistency
// check, is running. Background tasks compare the current latency with the baseline to detect
// whether commits are being slowed down. Zero means unknown.
type Baseline time.Duration

// Learn updates the baseline with a commit latency that was measured while no background work, such
// as a clone, was running.
func (b *Baseline) Learn(commit time.Duration) {
	if *b == 0 {
		*b = Baseline(commit)
	}
	*b += (Baseline(commit) - *b) / baselineMemory
}

// Exceeded reports whether a commit latency is noticeably above a known baseline.
func (b *Baseline) Exceeded(commit time.Duration) bool {
	return *b > 0 && commit > time.Duration(*b+*b/baselineSlack)+baselineGrace
}
