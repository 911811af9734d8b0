package settings

import (
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// Resolve returns the configuration that a node with a file works by under the settings of a log.
// An error tells which of them do not fit the file; the others count all the same. Nil is none.
func Resolve(file config.Config, s *journal.Settings) (config.Config, error) {
	if s == nil {
		s = &journal.Settings{}
	}
	c, err := file.WithCommon(commonOf(s)).Overlay(sharedValues(s))
	if err != nil {
		c = reconciled(c)
	}
	return c, err
}

// CommonKey is the setting with the options of mysqld that all members have in common.
const CommonKey = commonKey
