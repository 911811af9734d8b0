package settings

import (
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// Resolve returns the effective configuration of a node, given its file and the settings in the
// log. If some settings conflict with the file, the error lists them, and the remaining settings
// still apply. A nil s means that there are no settings. The size of the buffer pool remains the
// file's, because the cluster's size is meant only for a member's own server; see chooseBufferPool.
func Resolve(file config.Config, s *journal.Settings) (config.Config, error) {
	if s == nil {
		s = &journal.Settings{}
	}
	c, err := file.WithCommon(CommonKey.Get(s)).Overlay(sharedValues(s))
	if err != nil {
		c = reconciled(c)
	}
	c.Engine.BufferPoolSize = file.Engine.BufferPoolSize
	return c, err
}
