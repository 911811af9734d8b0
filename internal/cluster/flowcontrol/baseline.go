package flowcontrol

import "time"

const (
	// Commits may take a tenth longer than usual, plus the uncertainty of the measurement.
	baselineSlack = 10
	baselineGrace = 300 * time.Microsecond
	// baselineMemory is the smoothing factor of the baseline: a new measurement has the weight
	// 1/baselineMemory.
	baselineMemory = 16
)

// Baseline is the usual commit latency without background work, such as a clone or a consistency
// check. That work uses it to find out whether it slows down commits. Zero means unknown.
type Baseline time.Duration

// Learn adds a measurement that was taken without the background work.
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
