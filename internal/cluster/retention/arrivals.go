package retention

import (
	"time"

	"github.com/phxsql/phxsql/paxos"
)

// arrivalsPerPeriod is the number of positions that arrivals records during log.keep_for.
const arrivalsPerPeriod = 256

// arrivals records when this process first saw positions of the log, by the monotonic clock. Commit
// times come from the master alone, and its entries look too old while its clock is behind.
type arrivals []arrival

type arrival struct {
	at     time.Time
	chosen paxos.Instance
}

// oldEnough records the log's current end. It returns the last position that can be older than the
// period, because it had arrived by then or before the first call.
func (a *arrivals) oldEnough(now time.Time, chosen paxos.Instance, period time.Duration) paxos.Instance {
	list := *a
	if len(list) == 0 || now.Sub(list[len(list)-1].at) >= period/arrivalsPerPeriod {
		list = append(list, arrival{now, chosen})
	}
	for len(list) > 1 && now.Sub(list[1].at) >= period {
		list = list[1:]
	}
	*a = list
	return list[0].chosen
}
