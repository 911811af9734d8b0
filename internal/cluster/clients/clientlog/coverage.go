package clientlog

import (
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/paxos"
)

// level is how much the access log records. Its values are stored.
type level uint8

const (
	levelOff level = iota
	levelOn
	levelWrites
)

func levelOf(c config.AccessLog) level {
	switch {
	case !c.Enabled:
		return levelOff
	case c.Writes:
		return levelWrites
	}
	return levelOn
}

// maxPeriods limits the periods that a node remembers. Beyond it, the oldest two are merged at the lower level.
const maxPeriods = 200

// period is a time in which the access log had one level. It lasts until the next period.
type period struct {
	Began time.Time `json:"began"`
	Level level     `json:"level"`
	// Settings is the log position of the settings that began the period.
	Settings paxos.Instance `json:"settings"`
}

func (p period) records() []api.ClientRecord {
	r := api.ClientRecord{Time: p.Began, Event: api.RecordStarted, Reason: "without writes"}
	switch p.Level {
	case levelOff:
		r.Event, r.Reason = api.RecordStopped, ""
	case levelWrites:
		r.Reason = "with writes"
	}
	return []api.ClientRecord{r}
}

// coverage knows when the access log has recorded what, since it was first enabled. It has its own file, because
// a search reads only a part of the log, and old records are deleted. It is safe for concurrent use.
type coverage struct {
	path string
	log  *slog.Logger

	mu      sync.Mutex
	periods []period
	unsaved bool
}

func loadCoverage(path string, log *slog.Logger) *coverage {
	periods, _, err := datadir.Load[[]period](path)
	if err != nil {
		log.Warn("periods of the access log not read", telemetry.KeyError, err)
		periods = []period{{Level: levelOff}} // nothing is known to be covered
	}
	return &coverage{path: path, log: log, periods: periods}
}

// set returns the period in effect, and whether it has just begun. A starting node reads earlier settings again,
// and those never lower the level.
func (c *coverage) set(wanted level, settings paxos.Instance) (now period, began bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.periods) > 0 {
		now = c.periods[len(c.periods)-1]
	}
	began = wanted > now.Level || (wanted < now.Level && settings >= now.Settings)
	if began {
		now = period{Began: time.Now().UTC().Truncate(time.Microsecond), Level: wanted, Settings: settings}
		c.add(now)
	}
	if began || c.unsaved {
		err := datadir.Save(c.path, c.periods)
		c.unsaved = err != nil
		if err != nil {
			c.log.Warn("periods of the access log not saved", telemetry.KeyError, err)
		}
	}
	return now, began
}

func (c *coverage) add(p period) {
	c.periods = append(c.periods, p)
	if len(c.periods) > maxPeriods {
		c.periods[1].Began = c.periods[0].Began
		c.periods[1].Level = min(c.periods[0].Level, c.periods[1].Level)
		c.periods = c.periods[1:]
	}
}

// beganBefore reports whether the log was first enabled before a time.
func (c *coverage) beganBefore(at time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.periods) > 0 && c.periods[0].Began.Before(at)
}

// gaps describes the periods within a range in which the log was off, or in which its writes were interrupted.
func (c *coverage) gaps(from, to time.Time) (gaps []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, p := range c.periods {
		last := i == len(c.periods)-1
		if p.Began.After(to) || (!last && !c.periods[i+1].Began.After(from)) {
			continue
		}
		end := "now"
		if !last {
			end = c.periods[i+1].Began.Format(time.RFC3339)
		}
		span := fmt.Sprintf("from %s until %s", p.Began.Format(time.RFC3339), end)
		switch {
		case p.Level == levelOff:
			gaps = append(gaps, "the log was off "+span)
		case p.Level == levelOn && hasWrites(c.periods[:i]) && hasWrites(c.periods[i:]):
			gaps = append(gaps, "writes were not logged "+span)
		}
	}
	return gaps
}

func hasWrites(periods []period) bool {
	return slices.ContainsFunc(periods, func(p period) bool { return p.Level == levelWrites })
}
