package sqladmin

import (
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/platform/zoneinfo"
)

// The agent must load the time zone tables, because clients may not load them. With empty tables,
// CONVERT_TZ silently returns NULL for named zones.
func TestTimeZoneTablesArePopulated(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	s := startServer(t, sqltest.Config{})
	db, err := zoneinfo.Load()
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Zones.Load(sqltest.Context(t), db); err == nil {
		t.Error("a read-only server is written to")
	}
	sqltest.SetWritable(t, s, true)
	if some, err := s.Zones.Loaded(sqltest.Context(t)); some || err != nil {
		t.Errorf("a new server has time zones: %v", err)
	}
	for range 2 { // the second Load replaces the rows of the first
		if err := s.Zones.Load(sqltest.Context(t), db); err != nil {
			t.Fatal(err)
		}
	}
	if some, err := s.Zones.Loaded(sqltest.Context(t)); !some || err != nil {
		t.Errorf("%v, %v", some, err)
	}
	for from, want := range map[string]string{
		"'2026-07-01 12:00:00', 'UTC', 'Europe/Zurich'":          "2026-07-01 14:00:00",
		"'2026-12-31 23:30:00', 'UTC', 'Europe/Zurich'":          "2027-01-01 00:30:00",
		"'2077-07-01 12:00:00', 'UTC', 'Europe/Zurich'":          "2077-07-01 14:00:00",
		"'2026-03-08 06:59:59', 'UTC', 'America/New_York'":       "2026-03-08 01:59:59",
		"'2026-03-08 07:00:00', 'UTC', 'America/New_York'":       "2026-03-08 03:00:00",
		"'1972-01-15 00:00:00', 'UTC', 'Australia/Sydney'":       "1972-01-15 11:00:00",
		"'2026-07-01 12:00:00', 'Asia/Kolkata', 'Asia/Tokyo'":    "2026-07-01 15:30:00",
		"'2026-07-01 12:00:00', 'Pacific/Auckland', 'US/Alaska'": "2026-06-30 16:00:00",
	} {
		if got := sqltest.Scan[string](t, s, "SELECT CONVERT_TZ("+from+")"); got != want {
			t.Errorf("CONVERT_TZ(%s) is %s, want %s", from, got, want)
		}
	}
	// Every zone name works, including aliases of the same zone.
	if n := sqltest.Scan[string](t, s,
		"SELECT COALESCE(GROUP_CONCAT(Name), '') FROM mysql.time_zone_name WHERE CONVERT_TZ('2026-07-01 12:00:00', 'UTC', Name) IS NULL"); n != "" {
		t.Errorf("%s do not work", n)
	}
}
