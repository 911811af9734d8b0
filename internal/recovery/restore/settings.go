package restore

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/settings"
	"github.com/phxsql/phxsql/internal/recovery/archive"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// Inherited returns the settings that carry over to the new cluster. It omits the old cluster's
// tokens and accounts. It also omits the backup settings, because the backup target may have been
// lost, or the old cluster may still be using that target.
func Inherited(s *journal.Settings) *journal.Settings {
	n := &journal.Settings{At: s.At, Values: map[string]journal.Setting{}}
	for key, v := range s.Values {
		if (config.IsShared(key) || key == string(settings.CommonKey)) && !strings.HasPrefix(key, "backup.") {
			n.Values[key] = v
		}
	}
	return n
}

// inputOptions are the mysqld options that affect what a server stores when it applies the log.
var inputOptions = []string{
	"block_encryption_mode", "default_time_zone", "div_precision_increment", "innodb_ft_enable_stopword", "innodb_ft_max_token_size",
	"innodb_ft_min_token_size", "innodb_ft_server_stopword_table", "lc_time_names", "ngram_token_size", config.ZoneOption,
}

// replayInputs returns the options of the old cluster's servers under the given settings, including
// the system time zone.
func replayInputs(file config.Config, s *journal.Settings) config.Common {
	c, _ := settings.Resolve(file, s) // the caller has reported conflicts
	inputs := c.Common()
	maps.Copy(inputs, settings.CommonOverrides(s))
	return inputs
}

// changedInputs returns the inputOptions that differ between two states of the settings.
func changedInputs(file config.Config, from, to *journal.Settings) []string {
	before, after := replayInputs(file, from), replayInputs(file, to)
	return slices.DeleteFunc(slices.Clone(inputOptions), func(name string) bool { return before[name] == after[name] })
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

// settingsAtBackup returns the settings that were in effect when a backup was taken. Those of its base
// can be older. If the backup was taken just after the cluster was created, they can lack
// settings.CommonKey; settingsAtBackup then reads on until the log has it. It ignores unreadable log
// entries, because the replay may end before those entries.
func (r *restorer) settingsAtBackup(ctx context.Context, from baseBackup) *journal.Settings {
	reading, stop := context.WithCancel(ctx)
	defer stop()
	log := r.inventory.Log(reading, from.base, archive.Moment{}, r.o.Keys)
	waiting, ended := context.WithCancel(ctx)
	go func() {
		defer ended()
		_, _ = log.Advance(reading)
	}()
	part := &logPrefix{Log: log}
	j := journal.New(part, from.base, r.o.Logger)
	for {
		part.end = max(from.Through, j.Through()+1)
		last := log.WaitChosen(waiting, part.end) != nil
		err := j.Advance(reading)
		if s, _ := j.Settings(); commonValue(s) != "" || last || err != nil {
			return s
		}
	}
}

// logPrefix is the part of a log up to an instance.
type logPrefix struct {
	journal.Log
	end paxos.Instance
}

// Chosen implements journal.Log.
func (l *logPrefix) Chosen() paxos.Instance { return min(l.Log.Chosen(), l.end) }

func commonValue(s *journal.Settings) string {
	if s == nil {
		return ""
	}
	return settings.CommonKey.Stored(s).Value
}
