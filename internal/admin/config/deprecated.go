package config

import (
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/platform/problem"
)

// Deprecation describes a mode that still works, but weakens some guarantees.
type Deprecation struct {
	Name string // the name of the notice in the status
	Fault
}

// Deprecations returns the deprecated modes that a configuration uses.
func Deprecations(c *Config) (all []Deprecation) {
	if f, passes := ClientTLSOf(c).Passthrough(); passes {
		all = append(all, Deprecation{problem.TLSPassthrough, f})
	}
	if c.Engine.PerformanceSchema == mysqld.PerformanceSchemaOff {
		all = append(all, Deprecation{problem.PerformanceSchemaOff, Fault{
			Key: "engine.performance_schema",
			Reason: "is false, which is deprecated and weakens the guarantees of consistent followers, automatic recovery, " +
				"point-in-time recovery and session continuity",
			Hint: `remove the key or set it to "lean", and restart the node`,
		}})
	}
	return all
}
