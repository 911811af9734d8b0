package settings

import (
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// Resolve returns the effective configuration of a node, given its file and the settings in the
// log. An error lists the settings that conflict with the file; the others still apply. A nil s
// means no settings.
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
