package settings

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// A SET GLOBAL statement from an administrator is converted to a change of the cluster settings, so
// that it applies to all members. It may not change the accountOptions.

// effectPoll is the interval at which SetGlobals checks whether a change is in effect.
const effectPoll = 10 * time.Millisecond

// variableKeys maps global variables to the keys of the cluster settings that control them. A
// variable that is not listed is controlled by the mysqld option of the same name.
var variableKeys = map[string]string{
	"max_connections":         config.MaxConnectionsKey,
	"innodb_buffer_pool_size": config.BufferPoolKey,
	"event_scheduler":         config.RunEventsKey,
	"time_zone":               config.FullKey("mysqld.default_time_zone"),
}

const strictFlush = "the replicated log makes commits durable; see engine.strict_flush in each node's configuration file"

// alternatives maps global variables that cannot be set with SET GLOBAL to the hint that the client
// gets. For a variable that is not listed, the hint recommends 'phxsql config set'.
var alternatives = map[string]string{
	"read_only":                      "use 'phxsql read-only'",
	"super_read_only":                "use 'phxsql read-only'",
	"offline_mode":                   "use 'phxsql read-only' to stop writes, or lock accounts to stop logins",
	"innodb_flush_log_at_trx_commit": strictFlush,
	"sync_binlog":                    strictFlush,
	"gtid_purged":                    "create the dump with --set-gtid-purged=OFF, or use 'phxsql import'",
}

// SetGlobals executes a client's SET GLOBAL by changing the corresponding cluster settings, and
// returns when the change is in effect on this node's server. Use ClientError to convert the
// returned error to a MySQL error.
func (sh *Shared) SetGlobals(ctx context.Context, c proxy.GlobalChange) error {
	c, actions := cutActions(c)
	if len(c.Set)+len(c.Reset) > 0 {
		if err := sh.storeGlobals(ctx, c); err != nil {
			return err
		}
	}
	return sh.perform(ctx, actions)
}

func (sh *Shared) storeGlobals(ctx context.Context, c proxy.GlobalChange) error {
	now, _ := sh.o.Journal.Settings()
	req, err := sh.globalsRequest(now, c)
	if err != nil {
		return err
	}
	for _, key := range slices.Concat(slices.Sorted(maps.Keys(req.Set)), req.Unset) {
		if err := sh.tryOption(ctx, key, req.Set); err != nil {
			return err
		}
	}
	res, err := sh.requestChange(ctx, req)
	if err != nil && strings.Contains(err.Error(), "unknown variable") { // the running server knows the variable, but its option parser does not
		return refuse(wire.CodePrivilegeNeeded, "an option file cannot set this variable: "+err.Error(), "set it in each session")
	}
	if err != nil {
		return err
	}
	if err := sh.awaitEffect(ctx, res.At, req); err != nil {
		return api.Unavailable(problem.OptionsDiffer, "the setting is stored, but is not in effect yet: "+err.Error(), "see 'phxsql status'")
	}
	sh.awaitMembers(ctx, res.At) // each member's own ports enforce options such as tls_version
	return nil
}

// globalsRequest converts a SET GLOBAL to a request that changes cluster settings. It performs only
// the checks that do not query mysqld.
func (sh *Shared) globalsRequest(now *journal.Settings, c proxy.GlobalChange) (api.SettingsRequest, error) {
	req := api.SettingsRequest{Set: map[string]string{}, By: c.User + " (SQL)"}
	enables := isTrue(c.Set[statement.ValidatePassword])
	for _, name := range slices.Concat(slices.Sorted(maps.Keys(c.Set)), slices.Sorted(maps.Keys(c.Reset))) {
		key := variableKey(name)
		value, set := c.Set[name]
		_, stored := now.Values[key]
		switch {
		case alternatives[name] != "":
			return req, refuse(wire.CodePrivilegeNeeded, name+" is managed by the cluster", alternatives[name])
		case strings.HasPrefix(name, config.ValidatePasswordPrefix) && name != statement.ValidatePassword &&
			set && !enables && !sh.Now().ValidatePassword.Enabled:
			return req, refuse(wire.CodePrivilegeNeeded, "password validation is not enabled", "run INSTALL COMPONENT 'file://component_validate_password'")
		case set:
			req.Set[key] = settingValue(sh.Now(), key, value)
			continue
		case !stored && c.Reset[name]:
			return req, refuse(wire.CodeNotPersisted, name+" has no cluster-wide value", "see 'phxsql config show'")
		case !stored && config.IsOption(key):
			if err := mysqld.CheckOption(name, ""); err != nil {
				reason, remedy := hint.Cut(err.Error())
				return req, refuse(wire.CodePrivilegeNeeded, reason, remedy)
			}
		}
		req.Unset = append(req.Unset, key)
	}
	followCollation(&req)
	if changesAccounts(req) {
		return req, &api.Error{Status: http.StatusForbidden, Problem: api.Problem{Name: "not_allowed",
			Reason: "this option runs SQL in other sessions or changes their privileges", Hint: "use 'phxsql config set' with the role admin"}}
	}
	_, err := settingsChange(sh.file(), now, req)
	return req, err
}

// variableKey returns the key of the setting that a variable corresponds to.
func variableKey(name string) string {
	if key, ok := variableKeys[name]; ok {
		return key
	}
	if strings.HasPrefix(name, config.ValidatePasswordPrefix) {
		return name
	}
	return config.OptionKey(name)
}

// persistedVariables converts stored cluster settings to the names and values of global variables.
// For example, engine.run_events = true becomes event_scheduler = ON.
func persistedVariables(values map[string]string) map[string]string {
	variables := config.SharedOptions(values)
	for key, value := range values {
		if strings.HasPrefix(key, config.ValidatePasswordPrefix) && key != statement.ValidatePassword {
			variables[key] = value
		}
	}
	for name, key := range variableKeys {
		if value, set := values[key]; set {
			delete(variables, strings.TrimPrefix(key, config.OptionKey("")))
			variables[name] = value
		}
	}
	var pool config.Size
	if pool.UnmarshalText([]byte(values[config.BufferPoolKey])) == nil {
		variables["innodb_buffer_pool_size"] = strconv.FormatInt(int64(pool), 10)
	}
	for name, value := range variables {
		if value == "true" || value == "false" {
			variables[name] = map[string]string{"true": "ON", "false": "OFF"}[value]
		}
	}
	return variables
}

// followCollation keeps collation_server and character_set_server consistent. In MySQL, setting one
// of these variables also changes the other. If the request changes only one, followCollation
// therefore adds the matching change of the other.
func followCollation(req *api.SettingsRequest) {
	collation, charset := config.OptionKey("collation_server"), config.OptionKey("character_set_server")
	changes := func(key string) bool { _, set := req.Set[key]; return set || slices.Contains(req.Unset, key) }
	name, set := req.Set[collation]
	switch {
	case changes(charset) == changes(collation):
	case changes(charset): // the character set's default collation applies
		req.Unset = append(req.Unset, collation)
	case set:
		req.Set[charset], _, _ = strings.Cut(name, "_")
	default:
		req.Unset = append(req.Unset, charset)
	}
}

// listItems returns the non-empty items of a comma-separated list.
func listItems(list string) []string {
	return strings.FieldsFunc(list, func(r rune) bool { return r == ',' || r == ' ' })
}

// mergeFlags returns the value of a variable such as optimizer_switch after an assignment. Flags
// that the assignment does not name keep their values: assigning "mrr=on" to
// "mrr=off,skip_scan=off" gives "skip_scan=off,mrr=on".
func mergeFlags(before, assigned string) string {
	flags := listItems(strings.ToLower(assigned))
	if slices.Contains(flags, "default") {
		return assigned
	}
	kept := slices.DeleteFunc(listItems(strings.ToLower(before)), func(old string) bool {
		name, _, _ := strings.Cut(old, "=")
		return slices.ContainsFunc(flags, func(flag string) bool { return strings.HasPrefix(flag, name+"=") })
	})
	return strings.Join(append(kept, flags...), ",")
}

// settingValue converts the value that is assigned to a variable to the value of its setting.
func settingValue(now *config.Config, key, value string) string {
	switch key {
	case config.OptionKey("sql_mode"): // SET accepts the empty items that REPLACE() leaves, but an option file does not
		return strings.Join(listItems(value), ",")
	case config.OptionKey("character_set_server"), config.OptionKey("collation_server"): // an option file does not accept the alias utf8
		if charset, _, _ := strings.Cut(value, "_"); strings.EqualFold(charset, "utf8") {
			return "utf8mb3" + value[len(charset):]
		}
	case config.OptionKey("optimizer_switch"), config.OptionKey("optimizer_trace"), config.OptionKey("optimizer_trace_features"):
		return mergeFlags(now.SharedValue(key), value)
	case config.BufferPoolKey:
		if _, err := strconv.ParseUint(value, 10, 63); err == nil {
			return value + "B"
		}
	case config.RunEventsKey, statement.ValidatePassword, config.ValidatePasswordPrefix + "check_user_name":
		if isTrue(value) || slices.Contains([]string{"OFF", "0", "FALSE"}, strings.ToUpper(value)) {
			return strconv.FormatBool(isTrue(value))
		}
	case config.ValidatePasswordPrefix + "policy":
		if n, err := strconv.Atoi(value); err == nil && n >= 0 && n < len(config.PasswordPolicies()) {
			return config.PasswordPolicies()[n]
		}
		return strings.ToUpper(value)
	}
	return value
}

func isTrue(value string) bool {
	return slices.Contains([]string{"ON", "1", "TRUE"}, strings.ToUpper(value))
}

// tryOption asks the running server whether SET GLOBAL would accept the new value of an option. For
// example, SET GLOBAL of a read-only variable must fail with ER_INCORRECT_GLOBAL_LOCAL_VAR. A check
// of the option file alone would accept that variable, and the followers would then restart to
// apply it.
func (sh *Shared) tryOption(ctx context.Context, key string, values map[string]string) error {
	name, isOption := strings.CutPrefix(key, config.OptionKey(""))
	if !isOption {
		return nil
	}
	value, set := values[key]
	err := sh.o.Server.Options.Try(ctx, name, value, set)
	refused, ok := errors.AsType[*mysql.MySQLError](err)
	switch {
	case errors.Is(err, mysqld.ErrEmptyValue):
		return refuse(wire.CodeWrongValue, name+": "+err.Error(), "set it to DEFAULT")
	case !ok:
		return err
	case refused.Number == wire.CodeWrongVariableKind:
		return refuse(wire.CodeWrongVariableKind, refused.Message, "'phxsql config set mysqld."+name+" VALUE' sets it and restarts the servers")
	}
	return serverRefusal(refused)
}

// serverRefusal wraps an error from the server, so that the client receives that same error.
func serverRefusal(e *mysql.MySQLError) error {
	return api.BadRequest("bad_setting", e.Message, "").Because(&wire.Error{Code: e.Number, State: string(e.SQLState[:]), Message: e.Message})
}

// awaitEffect waits until the settings of a request are in effect on this node and its server. The
// parameter at is the request's log position.
func (sh *Shared) awaitEffect(ctx context.Context, at paxos.Instance, req api.SettingsRequest) error {
	ctx, cancel := context.WithTimeout(ctx, applyTimeout)
	defer cancel()
	keys := slices.AppendSeq(slices.Clone(req.Unset), maps.Keys(req.Set))
	err := errors.New("this node has not read it from the log")
	for range retry.Every(ctx, effectPoll) {
		if paxos.Instance(sh.followed.Load()) < at {
			continue
		}
		if err = sh.putIntoEffect(ctx, keys); err == nil {
			break
		}
	}
	return err
}

// putIntoEffect applies the settings to the server, and returns an error if one of the given keys is
// not in effect.
func (sh *Shared) putIntoEffect(ctx context.Context, keys []string) error {
	left, _, err := sh.apply(ctx)
	if err != nil {
		return err
	}
	for _, key := range keys {
		switch {
		case slices.Contains(left, strings.TrimPrefix(key, config.OptionKey(""))):
			return fmt.Errorf("mysqld has refused %s", key)
		case strings.HasPrefix(key, config.ValidatePasswordPrefix) && slices.Contains(left, mysqld.PasswordPolicyOption):
			return errors.New("mysqld has refused the password policy")
		case key == config.RunEventsKey:
			var on bool
			if err := sh.o.Server.QueryRow(ctx, "read event_scheduler", "SELECT @@GLOBAL.event_scheduler = 'ON'", &on); err != nil {
				return err
			}
			if on != sh.Now().Engine.RunEvents {
				return errors.New("the event scheduler has not changed its state")
			}
		}
	}
	return nil
}

// refuse returns the error for a refused variable, with the code that a MySQL client receives.
func refuse(code uint16, reason, remedy string) error {
	return api.BadRequest("bad_setting", reason, remedy).Because(clientError(code, reason, remedy))
}

// ClientError converts an error of SetGlobals to the error for a MySQL client. It returns nil if err
// is nil.
func ClientError(err error) *wire.Error {
	if e, ok := errors.AsType[*wire.Error](err); ok || err == nil {
		return e
	}
	e := api.ToError(err)
	if e.Status == http.StatusBadRequest || e.Status == http.StatusForbidden {
		return clientError(wire.CodePrivilegeNeeded, e.Reason, e.Hint)
	}
	return clientError(wire.CodeUnknown, e.Reason, e.Hint)
}

func clientError(code uint16, reason, remedy string) *wire.Error {
	e := &wire.Error{Code: code, State: "HY000", Message: "phxsql: " + strings.Join(strings.Fields(reason), " ")}
	if remedy != "" {
		e.Message += "; " + remedy
	}
	if code == wire.CodePrivilegeNeeded || code == wire.CodeWrongValue {
		e.State = "42000"
	}
	return e
}
