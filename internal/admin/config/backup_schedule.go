package config

import (
	"fmt"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/platform/hint"
)

const day = 24 * time.Hour

// timeOfDay is a parsed backup.time.
type timeOfDay struct {
	hour, minute int
	zone         *time.Location
}

func parseTimeOfDay(text string) (timeOfDay, error) {
	clock, name, _ := strings.Cut(strings.TrimSpace(text), " ")
	name = strings.TrimSpace(name)
	t, err := time.Parse("15:04", clock)
	zone, zoneErr := time.LoadLocation(name)
	if err != nil || zoneErr != nil || name == "Local" { // "Local" is refused, because members may be in different time zones
		return timeOfDay{zone: time.UTC}, hint.Add(fmt.Errorf("%q is not a time of day", text), `use "02:30" for UTC, or "02:30 Asia/Shanghai"`)
	}
	return timeOfDay{t.Hour(), t.Minute(), zone}, nil
}

// on returns this time of day on a certain date: the date of t plus the given number of days.
func (d timeOfDay) on(t time.Time, days int) time.Time {
	year, month, date := t.In(d.zone).Date()
	return time.Date(year, month, date+days, d.hour, d.minute, 0, 0, d.zone)
}

// Zone returns the time zone of backup.time. The zone determines when the days, weeks and months of
// backup retention begin.
func (b Backup) Zone() *time.Location {
	d, _ := parseTimeOfDay(b.Time) // the zone is UTC if backup.time is empty
	return d.zone
}

// NextFull returns when the next full backup is due, given the completion time of the last one.
func (b Backup) NextFull(last time.Time) time.Time {
	d, err := parseTimeOfDay(b.Time)
	interval := b.Interval.D()
	if err != nil {
		return last.Add(interval)
	}
	start := d.on(last, 0) // find the latest scheduled time at or before the last backup
	if start.After(last) {
		start = d.on(last, -1)
	}
	if interval >= day {
		return d.on(start, int(interval/day))
	}
	if offset := last.Sub(start).Truncate(interval) + interval; offset < day {
		if next := start.Add(offset); next.Before(d.on(start, 1)) {
			return next
		}
	}
	return d.on(start, 1)
}

// maxPeriods limits each of backup.keep_daily, backup.keep_weekly and backup.keep_monthly.
const maxPeriods = 1000

func (b Backup) checkSchedule(k *checker) {
	for _, keep := range []struct {
		key string
		n   int
	}{{"backup.keep_daily", b.KeepDaily}, {"backup.keep_weekly", b.KeepWeekly}, {"backup.keep_monthly", b.KeepMonthly}} {
		k.add(keep.n >= 0 && keep.n <= maxPeriods, keep.key, fmt.Sprintf("is %d, must be between 0 and %d", keep.n, maxPeriods), "")
	}
	k.add(b.Member == "" || namePattern.MatchString(b.Member) || (strings.Trim(b.Member, "0123456789") == "" && b.Member[0] != '0'), "backup.member",
		fmt.Sprintf("%q is not the ID or name of one member", b.Member), "")
	if b.Time == "" {
		return
	}
	_, err := parseTimeOfDay(b.Time)
	k.fault("backup.time", err)
	if interval := b.Interval.D(); interval > 0 {
		k.add(day%interval == 0 || interval%day == 0, "backup.interval",
			fmt.Sprintf("is %v, which is incompatible with backup.time", b.Interval), "use a divisor or a multiple of 24h")
	}
}
