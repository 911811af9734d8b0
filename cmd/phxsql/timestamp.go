package main

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/platform/hint"
)

var (
	timestampPattern = regexp.MustCompile(`^(\d{4}-\d\d-\d\d)(?:[Tt]|\s+)(\d\d?:\d\d)(:\d\d(?:[.,]\d+)?)?\s*(\S*)$`)
	offsetPattern    = regexp.MustCompile(`^(?i:UTC|GMT)?([+-])(1[0-4]|0?\d)(?::([0-5]\d))?$|^(?i:UTC|GMT)?([+-])(1[0-4]|0\d)([0-5]\d)$`)
)

const timestampHint = "use '2026-12-18 10:42:07' in this machine's time zone, or add UTC, an offset such as +08:00, or a zone such as Asia/Shanghai"

// parseTimestamp parses a date and time with an optional zone. It rejects text that does not
// identify exactly one instant. For example, a local time can occur twice when daylight saving time
// ends.
func parseTimestamp(text string, local *time.Location) (time.Time, error) {
	refuse := func(why string) (time.Time, error) {
		return time.Time{}, hint.Usage(fmt.Sprintf("%q %s", text, why), timestampHint)
	}
	m := timestampPattern.FindStringSubmatch(strings.TrimSpace(text))
	if m == nil {
		return refuse("is not a valid time")
	}
	wall, err := time.Parse(time.DateTime, m[1]+" "+m[2]+cmp.Or(m[3], ":00"))
	if err != nil || wall.Year() < 1970 {
		return refuse("is not a valid time")
	}
	zone, abbreviation := parseZone(m[4]), ""
	if zone == nil { // zone abbreviations are ambiguous, so accept only the local zone's abbreviations
		zone, abbreviation = local, m[4]
	}
	switch found := instantsAt(wall, zone, abbreviation); {
	case len(found) == 1:
		return found[0], nil
	case len(found) > 1:
		return refuse("is ambiguous: the clocks were set back, so it occurred twice")
	case abbreviation != "":
		return refuse("has an unknown time zone")
	}
	return refuse("does not exist: the clocks were set forward")
}

// parseZone parses a time zone: UTC, a numeric offset from UTC, or an IANA zone name. It returns
// nil for any other text.
func parseZone(text string) *time.Location {
	switch strings.ToUpper(text) {
	case "Z", "UTC", "GMT":
		return time.UTC
	}
	if m := offsetPattern.FindStringSubmatch(text); m != nil {
		sign := m[1] + m[4] // only one alternative of the pattern has matched, so the other group is empty
		hours, _ := strconv.Atoi(sign + m[2] + m[5])
		minutes, _ := strconv.Atoi(sign + "0" + m[3] + m[6])
		return time.FixedZone("", hours*3600+minutes*60)
	}
	if zone, err := time.LoadLocation(text); err == nil && strings.Contains(text, "/") {
		return zone
	}
	return nil
}

// instantsAt returns the instants at which clocks in the given zone show the date and time in wall.
// The location of wall must be UTC. There is usually one such instant, but two or none at a
// daylight saving transition. If abbreviation is set, such as CET, only instants with that zone
// abbreviation are returned.
func instantsAt(wall time.Time, zone *time.Location, abbreviation string) []time.Time {
	var found []time.Time
	for _, days := range []int{-1, 1} { // try the UTC offsets before and after a possible daylight saving transition
		_, offset := wall.AddDate(0, 0, days).In(zone).Zone()
		t := wall.Add(-time.Duration(offset) * time.Second).In(zone)
		if name, actual := t.Zone(); actual == offset && (abbreviation == "" || strings.EqualFold(name, abbreviation)) {
			found = append(found, t)
		}
	}
	return slices.CompactFunc(found, time.Time.Equal)
}
