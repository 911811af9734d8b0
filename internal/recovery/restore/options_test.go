package restore

import (
	"testing"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/settings"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

func zoneSettings(zone, running string, recordedAt paxos.Instance) *journal.Settings {
	s := &journal.Settings{Values: map[string]journal.Setting{"engine.time_zone": {Value: zone}}}
	if running != "" {
		s.Values[string(settings.RunningKey)] = journal.Setting{Value: `{"system_time_zone":"` + running + `"}`, Instance: recordedAt}
	}
	return s
}

func TestRestoreFollowsTimeZoneChangesOfMaster(t *testing.T) {
	const (
		tokyo = "Asia/Tokyo"
		paris = "Europe/Paris"
		lima  = "America/Lima"
	)
	h := newOptionHistory(config.Default(), config.Common{config.ZoneOption: tokyo}, journal.Base{})
	h.observe(10, zoneSettings(paris, "", 0), false) // a change under an earlier release, whose master keeps its time zone until the next epoch
	h.observe(20, zoneSettings(paris, "", 0), true)
	h.observe(30, zoneSettings(lima, paris, 30), false)
	h.observe(40, zoneSettings(lima, paris, 30), true)
	h.observe(50, zoneSettings(lima, tokyo, 50), false)
	for i, want := range map[paxos.Instance]string{1: tokyo, 11: tokyo, 21: paris, 31: paris, 41: lima, 51: tokyo} {
		if got := h.at(i)[config.ZoneOption]; got != want {
			t.Errorf("instance %d has the time zone %s, want %s", i, got, want)
		}
	}
	pending := journal.Base{Epoch: journal.Epoch{Instance: 20}, Settings: zoneSettings(lima, paris, 30)}
	if got := newOptionHistory(config.Default(), nil, pending).at(35)[config.ZoneOption]; got != paris {
		t.Errorf("a backup taken before the change took effect has the time zone %s", got)
	}

	// The server first starts with the options of the backup's last log position, 41. The backup's
	// data can be older than that, so position 31 must still cause a restart with the earlier
	// options.
	h.use(41)
	if differs, _ := h.differs(t.Context(), nil, 31); !differs {
		t.Error("a transaction before the end of the backup is applied with later options")
	}
	h.use(31)
	if differs, _ := h.differs(t.Context(), nil, 11); differs {
		t.Error("the server goes back to the options before its last restart")
	}
}
