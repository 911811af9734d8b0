package config

import (
	"strings"
	"testing"
	"time"
)

func TestEveryClusterSettingHasADescription(t *testing.T) {
	for _, key := range append(SharedKeys(), "engine.options.sql_mode") {
		if text := Description(key); !strings.HasSuffix(text, ".") || strings.ContainsAny(text, "#\n") {
			t.Errorf("%s: %q", key, text)
		}
	}
	if got, want := Description("backup.interval"), "Interval between full backups."; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}

func TestFormattedDurationsOmitTrailingZeroUnits(t *testing.T) {
	for _, text := range []string{"0s", "900ms", "10s", "1m", "10m", "1m30s", "1h", "1h10m", "1h0m10s", "168h", "1m0.5s"} {
		if d, err := time.ParseDuration(text); err != nil || Duration(d).String() != text {
			t.Errorf("%s is written as %v: %v", text, Duration(d), err)
		}
	}
}
