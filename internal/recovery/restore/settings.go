package restore

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/failover/eventscheduler"
	"github.com/phxsql/phxsql/internal/cluster/settings"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/recovery/archive"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// inheritedSettings returns the settings that carry over to the new cluster. It omits the old
// cluster's tokens and accounts. It also omits the backup settings and the virtual IP, because the
// old cluster may still be using them. Besides, the backup target may no longer exist. The size of
// the buffer pool is omitted, because it was chosen for other machines.
func inheritedSettings(s *journal.Settings) *journal.Settings {
	n := &journal.Settings{At: s.At, Values: map[string]journal.Setting{}}
	for key, v := range s.Values {
		omitted := strings.HasPrefix(key, "backup.") || key == config.VirtualIPKey || key == config.BufferPoolKey
		if (config.IsShared(key) || key == string(settings.CommonKey)) && !omitted {
			n.Values[key] = v
		}
	}
	return n
}

// pauseEvents keeps scheduled events from changing the restored data until an operator allows it.
// The new cluster's log lacks the restored transactions, so pauseEvents also records the horizon of
// the events.
func pauseEvents(s *journal.Settings, h sqladmin.Horizon) error {
	var c entry.Change
	c.Assign(config.RunEventsKey, "false")
	if err := eventscheduler.StopKey.Set(&c, eventscheduler.Stop{Horizon: h}); err != nil {
		return err
	}
	for key, value := range c.Set {
		s.Values[key] = journal.Setting{Value: value, Instance: s.At, Time: time.Now().UTC(), By: "restore"}
	}
	return nil
}

// chooseForeignKeys gives the new cluster native foreign keys by default. It keeps MySQL's SQL layer
// if the restored triggers need it.
func (r *restorer) chooseForeignKeys(ctx context.Context, server *mysqld.Server, s *journal.Settings) error {
	var reasons []string
	if mysqld.CanLogCascades(r.o.Install.Version) {
		var err error
		if reasons, err = settings.NeedLoggedCascades(ctx, server); err != nil {
			return fmt.Errorf("check the restored triggers: %w", err)
		}
		c, _ := settings.Resolve(r.o.Config, s) // conflicts with the file do not affect the options
		if mysqld.CascadeTriggers(c.Engine.Options) {
			reasons = append(reasons, "enable_cascade_triggers is on")
		}
	}
	if len(reasons) > 0 {
		r.o.Logger.Warn("the restored cluster does not use native foreign keys", "reason", strings.Join(reasons, "; "))
	}
	native := strconv.FormatBool(len(reasons) == 0)
	s.Values[string(settings.NativeForeignKeysKey)] = journal.Setting{Value: native, Instance: s.At, Time: time.Now().UTC(), By: "restore"}
	return nil
}

// adoptDataOptions copies some of the old cluster's mysqld options into the given map: the options
// that are fixed when a data directory is initialized, such as lower_case_table_names. With other
// values, mysqld would refuse to start on the backup's data. The second argument holds the old
// cluster's options, as the encoded value of the setting settings.CommonKey.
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

// firstCommon returns the cluster-wide mysqld options at the given log position, as the encoded
// value of the setting settings.CommonKey. If the backup was taken just after the cluster was
// created, that setting may not exist yet. firstCommon then searches the later log for the
// setting's first value, and returns "" if there is none. An unreadable log entry ends the search
// without an error, because the restore may not need that entry.
func (r *restorer) firstCommon(ctx context.Context, base journal.Base) string {
	if value := commonValue(base.Settings); value != "" {
		return value
	}
	reading, stop := context.WithCancel(ctx)
	defer stop()
	log := r.inventory.Log(reading, base, archive.RecoveryTarget{}, r.o.Keys)
	waiting, ended := context.WithCancel(ctx)
	go func() {
		defer ended()
		_, _ = log.Advance(reading)
	}()
	j := newJournal(log, base)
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
