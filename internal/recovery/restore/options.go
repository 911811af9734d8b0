package restore

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"sync"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/settings"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/zoneinfo"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// The result of a logged statement can depend on the server's time zone and options. The server
// that replays the log must therefore have the values that the master had at each position.

// clientOptions lists mysqld options that must be equal on all members, but that a replay of the
// log can ignore. Each of them either affects only client sessions, or is recorded in the binary
// log with every statement.
var clientOptions = []string{
	"auto_increment_increment", "auto_increment_offset", "autocommit", "character_set_server", "collation_server",
	"init_connect", "sql_mode", "transaction_isolation", "transaction_read_only",
}

const defaultZone = "default_time_zone"

// optionPeriod holds the server options that are in effect for the transactions after a log
// instance.
type optionPeriod struct {
	after   paxos.Instance
	options config.Common
}

// optionHistory records which server options the master had at each log position. It is safe for
// concurrent use.
type optionHistory struct {
	file config.Config // supplies the options until the log has recorded any

	mu      sync.Mutex
	periods []optionPeriod // in log order; never empty
	epoch   paxos.Instance // the instance that began the newest epoch
	applied config.Common  // the options of the running server
	// restartedAt is the log position at which the server was last restarted to change its options.
	// It is 0 if the server has not been restarted.
	restartedAt paxos.Instance
	// missingZone is the value of default_time_zone, such as Europe/Paris, if the server could not
	// use that zone at startup because its time zone tables lacked it.
	missingZone string
}

// newOptionHistory returns a history of the master's server options, beginning at the given base
// position. The second argument is the earliest record of the cluster-wide mysqld options in the
// log, or nil. The history uses these options even for positions before that record, because the
// master ran with the options before it recorded them.
func newOptionHistory(file config.Config, first config.Common, base journal.Base) *optionHistory {
	h := &optionHistory{file: file.WithCommon(first), epoch: base.Epoch.Instance}
	h.observe(0, cmp.Or(base.Settings, &journal.Settings{}), false)
	return h
}

// observe implements journal.SettingsObserver.
func (h *optionHistory) observe(i paxos.Instance, s *journal.Settings, newEpoch bool) {
	// Resolve fails if replicated settings conflict with the configuration file. The error is
	// ignored, because such conflicts do not affect the server options.
	c, _ := settings.Resolve(h.file, s)
	options := c.Common()
	maps.DeleteFunc(options, func(name, _ string) bool {
		return slices.Contains(clientOptions, name) || slices.Contains(config.OptionsFixedAtInit(), name)
	})
	h.mu.Lock()
	defer h.mu.Unlock()
	if newEpoch {
		h.epoch = i
	}
	if running, ok := settings.Recorded(journal.Point{Instance: i, Epoch: h.epoch, Settings: s}); ok {
		options = running.Override(options)
	} else if !newEpoch && len(h.periods) > 0 {
		// The master ran an earlier release, which did not record the options in effect. An option
		// that needs a restart cannot change during a master's epoch, so keep the previous values
		// of such options.
		options = mysqld.StartupOf(h.periods[len(h.periods)-1].options).Override(options)
	}
	if len(h.periods) == 0 || !maps.Equal(options, h.periods[len(h.periods)-1].options) {
		h.periods = append(h.periods, optionPeriod{i, options})
	}
}

// at returns the options in effect at an instance that the journal has processed. The caller holds
// h.mu.
func (h *optionHistory) at(i paxos.Instance) config.Common {
	next, _ := slices.BinarySearchFunc(h.periods, i+1, func(p optionPeriod, i paxos.Instance) int { return cmp.Compare(p.after, i) })
	return h.periods[next-1].options
}

// differs reports whether the server that replays the log must restart, because its options differ
// from the master's options at log position i. A restart is also needed if the server could not use
// the zone in default_time_zone at startup, and its time zone tables now contain that zone.
//
// The result is always false for positions up to h.restartedAt, the position of the latest restart.
// The server may have lost transactions in that restart, and then receives them again. These
// repeated transactions must not cause another restart.
func (h *optionHistory) differs(ctx context.Context, server *mysqld.Server, i paxos.Instance) (bool, error) {
	h.mu.Lock()
	later := i > h.restartedAt
	changed := !maps.Equal(h.at(i), h.applied)
	zone := h.missingZone
	h.mu.Unlock()
	if later && !changed && zone != "" {
		return setNamedZone(ctx, server, zone)
	}
	return later && changed, nil
}

// setNamedZone sets the default time zone of a running server to a name such as Europe/Paris. It
// returns false if the server's time zone tables lack the name, as they do until a new cluster has
// loaded them. The zone cannot be passed as a startup option, because mysqld would then refuse to
// start with such tables.
func setNamedZone(ctx context.Context, server *mysqld.Server, zone string) (known bool, err error) {
	err = server.Exec(ctx, "set the default time zone", "SET GLOBAL time_zone = ?", zone)
	if wire.HasCode(err, wire.CodeUnknownTimeZone) {
		return false, nil
	}
	return err == nil, err
}

// use returns the master's options at log position i. It also records that the server that replays
// the log is about to start with these options.
//
// On a restart, use sets h.restartedAt to i, so that no position up to i causes another restart. On
// the first start, h.restartedAt stays 0. The backup's data can be older than position i, so the
// server may still have to replay earlier transactions with other options.
func (h *optionHistory) use(i paxos.Instance) config.Common {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.applied != nil {
		h.restartedAt = i
	}
	h.applied = h.at(i)
	return maps.Clone(h.applied)
}

// start starts the server with the options that the master had at log position i. Two kinds of
// options never change during a replay: clientOptions, and the options that are fixed when a data
// directory is initialized. Their values come from the map, which holds the server's own
// configuration.
func (h *optionHistory) start(ctx context.Context, server *mysqld.Server, initial map[string]string, i paxos.Instance) error {
	options := h.use(i)
	zone := options[config.ZoneOption]
	if !zoneinfo.Available(zone) && os.Getenv("TZ") != zone {
		return hint.Add(fmt.Errorf("this machine lacks the cluster's time zone, %s", zone),
			"update the tzdata package; if no such zone exists, the cluster used UTC: confirm that by setting TZ="+zone)
	}
	delete(options, config.ZoneOption)
	for name, value := range initial {
		if name = mysqld.NormalizeOption(name); slices.Contains(config.OptionsFixedAtInit(), name) || slices.Contains(clientOptions, name) {
			options[name] = value
		}
	}
	server.Options.Configure(options, zone)
	if err := server.Start(ctx); err != nil {
		return err
	}
	named := mysqld.ZoneName(defaultZone, options[defaultZone])
	if named != "" {
		if known, err := setNamedZone(ctx, server, named); err != nil {
			return err
		} else if known {
			named = ""
		}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.missingZone = named
	return nil
}
