package settings

import (
	"maps"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
)

// accountOptions run SQL in clients' sessions, or change clients' privileges. SET GLOBAL cannot change them.
var accountOptions = []string{"init_connect", "mandatory_roles", "activate_all_roles_on_login", "activate_mandatory_roles"}

// changesAccounts reports whether a request has one of the accountOptions, or an abbreviation, which mysqld accepts.
func changesAccounts(req api.SettingsRequest) bool {
	return slices.ContainsFunc(slices.Concat(slices.Collect(maps.Keys(req.Set)), req.Unset), func(key string) bool {
		return slices.ContainsFunc(accountOptions, func(option string) bool { return strings.HasPrefix(config.OptionKey(option), key) })
	})
}
