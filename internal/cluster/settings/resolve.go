package settings

import (
	"maps"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// CommonOverrides returns the mysqld options that operators have set for the whole cluster, as far as
// they affect what statements store; see mysqld.CommonOption. A nil s means that there are no settings.
func CommonOverrides(s *journal.Settings) map[string]string {
	if s == nil {
		return nil
	}
	options := config.SharedOptions(sharedValues(s))
	maps.DeleteFunc(options, func(name, _ string) bool {
		_, common := mysqld.CommonOption(name)
		return !common
	})
	return options
}

// Resolve returns the effective configuration of a node, given its file and the settings in the
// log. If some settings conflict with the file, the error lists them, and the remaining settings
// still apply. A nil s means that there are no settings.
func Resolve(file config.Config, s *journal.Settings) (config.Config, error) {
	if s == nil {
		s = &journal.Settings{}
	}
	c, err := file.WithCommon(CommonKey.Get(s)).Overlay(sharedValues(s))
	if err != nil {
		c = reconciled(c)
	}
	return c, err
}
