package restore

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/settings"
	"github.com/phxsql/phxsql/internal/recovery/archive"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// Inherited returns the settings that carry over to the new cluster. It omits the old cluster's
// tokens and accounts. It also omits the backup settings, because the backup target may have been
// lost, or the old cluster may still be using that target. The same applies to the virtual IP.
func Inherited(s *journal.Settings) *journal.Settings {
	n := &journal.Settings{At: s.At, Values: map[string]journal.Setting{}}
	for key, v := range s.Values {
		if (config.IsShared(key) || key == string(settings.CommonKey)) && !strings.HasPrefix(key, "backup.") && key != config.VirtualIPKey {
			n.Values[key] = v
		}
	}
	return n
}

// pauseEvents keeps scheduled events from changing the restored data until an operator allows it.
func pauseEvents(s *journal.Settings) {
	s.Values[config.RunEventsKey] = journal.Setting{Value: "false", Instance: s.At, Time: time.Now().UTC(), By: "restore"}
}

// adoptDataOptions adds mysqld options to the given map: the options with which the backup's data
// directory was initialized. The server starts only if these options keep their values. The second
// argument is the value of the replicated setting settings.CommonKey, which records the options.
func adoptDataOptions(options map[string]string, recorded string) error {
	if recorded == "" {
		return nil
	}
	common, err := settings.CommonKey.Decode(recorded)
	if err != nil {
		return fmt.Errorf("read the server options of the backup: %w", err)
	}
	for _, name := range config.OptionsFixedAtInit() {
		if value, ok := common[name]; ok {
			options[name] = value
		}
	}
	return nil
}

// firstCommon returns the value of the replicated setting settings.CommonKey at the given log
// position. The setting can be absent there, if the backup was taken just after the cluster was
// created. In that case, firstCommon returns the first value in the later log, or "" if the log has
// no value. It ignores unreadable log entries, because the replay may end before those entries.
func (r *restorer) firstCommon(ctx context.Context, base journal.Base) string {
	if value := commonValue(base.Settings); value != "" {
		return value
	}
	reading, stop := context.WithCancel(ctx)
	defer stop()
	log := r.inventory.Log(reading, base, archive.Moment{}, r.o.Keys)
	waiting, ended := context.WithCancel(ctx)
	go func() {
		defer ended()
		_, _ = log.Advance(reading)
	}()
	j := journal.New(log, base, r.o.Logger)
	for {
		last := log.WaitChosen(waiting, j.Through()+1) != nil
		err := j.Advance(reading)
		s, _ := j.Settings()
		if value := commonValue(s); value != "" || last || err != nil {
			return value
		}
	}
}

func commonValue(s *journal.Settings) string {
	if s == nil {
		return ""
	}
	return settings.CommonKey.Stored(s).Value
}
