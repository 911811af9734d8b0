package config

import (
	"strings"
	"testing"
	"time"
)

func TestNextFullBackupFollowsSchedule(t *testing.T) {
	for _, c := range []struct {
		time       string
		hours      int
		last, want string // in UTC
	}{
		{"", 24, "03-10 14:07", "03-11 14:07"},
		{"02:30", 24, "03-10 14:07", "03-11 02:30"},
		{"02:30", 24, "03-10 02:29", "03-10 02:30"},
		{"02:30", 24, "03-10 02:30", "03-11 02:30"},
		{"02:30", 168, "03-10 05:00", "03-17 02:30"},
		{"02:30", 6, "03-10 09:00", "03-10 14:30"},
		{"02:30", 6, "03-10 01:00", "03-10 02:30"},
		{"02:30 Asia/Shanghai", 24, "03-10 19:00", "03-11 18:30"},
		{"04:00 Europe/Zurich", 24, "03-27 03:10", "03-28 02:00"}, // a day of 23 hours
		{"04:00 Europe/Zurich", 12, "10-31 02:10", "10-31 03:00"}, // a day of 25 hours
	} {
		last, _ := time.Parse("2006-01-02 15:04", "2027-"+c.last)
		b := Backup{Time: c.time, Interval: Duration(time.Duration(c.hours) * time.Hour)}
		if got := b.NextFull(last).UTC().Format("01-02 15:04"); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

func TestRetentionSettingsAreValidated(t *testing.T) {
	for setting, want := range map[string]string{
		"backup.time=25:00": "not a time of day", "backup.time=02:00 Mars/Olympus": "not a time of day", "backup.time=02:00 Local": "not a time of day",
		"backup.interval=7h": "is incompatible", "backup.keep_weekly=5000": "between 0 and", "backup.member=1,2": "one member",
		"backup.staging_dir=/mnt": "per-node", "log.keep_for=7d": `write "168h"`, "log.keep_for=-1h": "between",
	} {
		key, value, _ := strings.Cut(setting, "=")
		values := map[string]string{"backup.time": "02:00"}
		values[key] = value
		if _, err := Default().Overlay(values); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", setting, err, want)
		}
	}
}
