package config

import (
	"maps"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/platform/zoneinfo"
)

// Some options of mysqld decide what a statement stores or returns. Were they different
// on two members, a failover would change results in silence: so the cluster has them once.
// They are what the members' files say when all of them say the same, and until then what
// the first master's said; see WithCommon.

// Common are the options of mysqld that all members have in common, by name, those at
// their default left out. ZoneOption is always there.
type Common map[string]string

// ZoneOption is the machine's time zone in Common.
const ZoneOption = "system_time_zone"

const (
	optionPrefix = "engine.options."
	zoneKey      = "engine.time_zone"
)

// madeWith are common options that data are made with: no member can take over another
// one's value.
var madeWith = map[string]bool{"lower_case_table_names": true, "innodb_page_size": true}

// MadeWith are the common options that cannot change any more once there are data.
func MadeWith() []string { return slices.Sorted(maps.Keys(madeWith)) }

// Common returns what this node's own file and machine say.
func (c *Config) Common() Common {
	own := Common{ZoneOption: c.Engine.TimeZone}
	if own[ZoneOption] == "" {
		own[ZoneOption], _ = zoneinfo.Local()
	}
	for name, v := range c.Engine.Options {
		if name, common := mysqld.CommonOption(name); common {
			own[name] = v
		}
	}
	return own
}

// WithCommon returns the configuration with what all members have in common in the place
// of what its own file says of that. Options that data are made with stay.
func (c Config) WithCommon(common Common) Config {
	if common == nil {
		return c
	}
	options := map[string]string{}
	for name, v := range c.Engine.Options {
		if full, shared := mysqld.CommonOption(name); !shared || madeWith[full] {
			options[name] = v
		}
	}
	for name, v := range common {
		if name != ZoneOption && !madeWith[name] {
			options[name] = v
		}
	}
	c.Engine.Options, c.Engine.TimeZone = options, common[ZoneOption]
	return c
}

// optionKey returns the option that a key such as engine.options.sql_mode sets for all
// members; false for other keys.
func optionKey(key string) (option string, ok bool) {
	name, found := strings.CutPrefix(key, optionPrefix)
	if !found {
		return "", false
	}
	usual, common := mysqld.CommonOption(name)
	return usual, usual == name && !madeWith[name] && (common || !ofMachine(name))
}

// ofMachine reports whether an option is about one machine, such as its folders and keys.
func ofMachine(name string) bool {
	for _, part := range []string{"_file", "_dir", "tmpdir", "_path", "_home", "ssl_", "report_", "plugin", "keyring", "component", "large_pages", "memlock", "numa"} {
		if strings.Contains(name, part) {
			return name != "innodb_file_per_table"
		}
	}
	return false
}

// IsOption reports whether a key sets options of mysqld for all members.
func IsOption(key string) bool {
	_, option := optionKey(key)
	return option || key == zoneKey
}

// IsCommon reports whether a key is one that counts when the members' files agree.
func IsCommon(key string) bool {
	name, option := optionKey(key)
	_, common := mysqld.CommonOption(name)
	return option && common || key == zoneKey
}

// OptionsForAll are the options of mysqld among values that are set for all members, without the
// one that the node follows itself: see mysqld.SplitSecureTransport.
func OptionsForAll(values map[string]string) map[string]string {
	options := map[string]string{}
	for key, v := range values {
		if name, ok := optionKey(key); ok {
			options[name] = v
		}
	}
	options, _ = mysqld.SplitSecureTransport(options)
	return options
}

// FullKey is the key that is meant by one with the short beginning "mysqld.".
func FullKey(key string) string {
	if name, short := strings.CutPrefix(key, "mysqld."); short {
		usual, _ := mysqld.CommonOption(name)
		return optionPrefix + usual
	}
	return key
}

// option returns the value of an option, however it is spelled in the file.
func (c *Config) option(want string) string {
	for name, v := range c.Engine.Options {
		if full, _ := mysqld.CommonOption(name); full == want {
			return v
		}
	}
	return ""
}

// setOption sets an option in a map of its own.
func (c *Config) setOption(name, value string) {
	options := maps.Clone(c.Engine.Options)
	if options == nil {
		options = map[string]string{}
	}
	maps.DeleteFunc(options, func(n, _ string) bool { full, _ := mysqld.CommonOption(n); return full == name })
	options[name] = value
	c.Engine.Options = options
}

// CommonKeys are the keys of the common options that are set, such as
// engine.options.sql_mode.
func (c *Config) CommonKeys() []string {
	var keys []string
	for name := range c.Engine.Options {
		if full, common := mysqld.CommonOption(name); common {
			keys = append(keys, optionPrefix+full)
		}
	}
	slices.Sort(keys)
	return keys
}
