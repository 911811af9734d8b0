package main

import (
	"testing"
	"time"
)

func TestParseTimestampAcceptsOnlyUnambiguousTimes(t *testing.T) {
	london, err := time.LoadLocation("Europe/London")
	if err != nil {
		t.Skip("no time zones on this machine")
	}
	const noon = "2026-07-01 12:00:00"
	for text, utc := range map[string]string{ // an empty expected value means that the text must be refused
		noon: "11:00", noon + " BST": "11:00", noon + " GMT": "12:00", noon + " utc": "12:00",
		noon + " GMT+8": "04:00", noon + " UTC+08:00": "04:00", noon + " +08": "04:00", noon + " Asia/Shanghai": "04:00",
		noon + " GMT-3": "15:00", noon + "+0545": "06:15", noon + " -00:30": "12:30",
		noon + " CST": "", noon + " EST": "", noon + " PM": "", noon + " +25:00": "", noon + " +130": "", noon + "+01:00 UTC": "",
		noon + " Asia/Nowhere": "", "0001-01-01 00:00:00 UTC": "",
		"2026-03-29 01:30": "", "2026-10-25 01:30": "", "2026-10-25 01:30 BST": "00:30",
	} {
		got, err := parseTimestamp(text, london)
		if (err != nil) != (utc == "") || (err == nil && got.UTC().Format("15:04") != utc) {
			t.Errorf("%q: got %v, %v; want %q", text, got, err, utc)
		}
	}
}
