package decide

import "time"

// Probation periods.
const (
	// FirstProbation is how long a member that was unhealthy must stay healthy to regain its normal
	// election priority. The period doubles each time that the member becomes unhealthy again.
	FirstProbation = 5 * time.Second
	// LongestProbation is the maximum probation period.
	LongestProbation = 5 * time.Minute
	// If a member stays healthy for forgetAfter, its earlier probations no longer count: the next
	// one lasts only FirstProbation.
	forgetAfter = 10 * time.Minute
)

// Probation prevents flapping: a member that was recently unable to lead is elected only if no
// other member can be elected. The zero value describes a member that has always been healthy.
type Probation struct {
	// Times counts how often the member has recently become unhealthy.
	Times int

	unfit  bool
	until  time.Duration
	forget time.Duration
}

// Note records whether the member is currently fit to lead. The parameter now is the reading of any
// monotonic clock. Note returns the remaining probation time: the full period while the member is
// unfit, and zero once the probation is over.
func (p *Probation) Note(now time.Duration, fit bool) time.Duration {
	if fit {
		p.unfit = false
		if now >= p.forget {
			p.Times = 0
		}
		return max(0, p.until-now)
	}
	if !p.unfit {
		p.unfit = true
		p.Times++
	}
	length := p.Period()
	p.until, p.forget = now+length, now+length+forgetAfter
	return length
}

// Period returns the full length of the latest probation.
func (p *Probation) Period() time.Duration {
	return min(LongestProbation, FirstProbation<<min(max(p.Times-1, 0), 10))
}
