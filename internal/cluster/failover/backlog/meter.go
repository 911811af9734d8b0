package backlog

import "time"

// rateWindow is the period over which rates are measured.
const rateWindow = 30 * time.Second

// recentWindow is the period after which a sharp drop of a rate is noticed.
const recentWindow = 5 * time.Second

// meter measures how fast a counter grows.
type meter struct{ samples []sample }

type sample struct {
	at    time.Time
	value uint64
}

// note adds a sample of the counter. A decrease means that the counter was reset, so note then
// discards the earlier samples.
func (m *meter) note(value uint64, now time.Time) {
	if n := len(m.samples); n > 0 && value < m.samples[n-1].value {
		m.samples = nil
	}
	m.samples = append(m.samples, sample{now, value})
	for len(m.samples) > 2 && now.Sub(m.samples[1].at) >= rateWindow {
		m.samples = m.samples[1:]
	}
}

// followSlowdown discards all but the samples of the last recentWindow, if the counter has grown in that
// time at less than half of its average rate.
func (m *meter) followSlowdown() {
	recent := *m
	for n := len(m.samples); len(recent.samples) > 2 && m.samples[n-1].at.Sub(recent.samples[1].at) >= recentWindow; {
		recent.samples = recent.samples[1:]
	}
	if recent.growth() >= minMeasured && recent.rate() < m.rate()/2 {
		*m = recent
	}
}

// rate returns the growth per second, or zero if none was measured.
func (m *meter) rate() float64 {
	if len(m.samples) < 2 {
		return 0
	}
	first, last := m.samples[0], m.samples[len(m.samples)-1]
	if !last.at.After(first.at) {
		return 0
	}
	return float64(m.growth()) / last.at.Sub(first.at).Seconds()
}

// growth returns by how much the counter has grown within the window.
func (m *meter) growth() uint64 {
	if len(m.samples) == 0 {
		return 0
	}
	return m.samples[len(m.samples)-1].value - m.samples[0].value
}

// maxEstimate caps each estimate, so that sums of estimates cannot overflow api.Seconds.
const maxEstimate = 30 * 24 * time.Hour

// timeFor returns how long the given amount of work takes at the given rate, which must be
// positive.
func timeFor(work uint64, rate float64) time.Duration {
	return time.Duration(min(float64(work)/rate, maxEstimate.Seconds()) * float64(time.Second))
}
