package mysqld

import (
	"context"
	"errors"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/mysql/applier"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/zoneinfo"
)

// commonOptions are the options that must be the same on all members of a cluster. They determine
// what a statement stores or returns, or which statements are valid.
var commonOptions = makeSet(`
	activate_all_roles_on_login auto_increment_increment auto_increment_offset autocommit automatic_sp_privileges
	block_encryption_mode character_set_filesystem character_set_server collation_server completion_type
	cte_max_recursion_depth default_password_lifetime default_table_encryption default_time_zone default_week_format
	div_precision_increment enable_cascade_triggers explicit_defaults_for_timestamp ft_boolean_syntax
	group_concat_max_len init_connect innodb_default_row_format innodb_ft_enable_stopword innodb_ft_max_token_size
	innodb_ft_min_token_size innodb_ft_server_stopword_table innodb_native_foreign_keys innodb_page_size
	innodb_rollback_on_timeout innodb_strict_mode lc_time_names lower_case_table_names mandatory_roles
	max_allowed_packet max_points_in_geometry max_sort_length max_sp_recursion_depth ngram_token_size
	password_history password_require_current password_reuse_interval regexp_stack_limit regexp_time_limit
	restrict_fk_on_non_standard_key sql_generate_invisible_primary_key sql_mode sql_require_primary_key
	sysdate_is_now table_encryption_privilege_check transaction_isolation transaction_read_only
	updatable_views_with_limit windowing_use_high_precision
`)

// CommonOption returns the normalized name of an option, and whether it must be the same on all
// members.
func CommonOption(name string) (normalized string, common bool) {
	normalized = NormalizeOption(name)
	return normalized, commonOptions[normalized]
}

// TokenOptions returns the options that set the token sizes of the full-text parsers. They must be
// the same on all members, and cannot change while a server runs.
func TokenOptions() []string {
	return []string{"innodb_ft_max_token_size", "innodb_ft_min_token_size", "ngram_token_size"}
}

// ZoneOption is the key under which a map of options holds the server's system time zone.
const ZoneOption = "system_time_zone"

// StartupOptions returns the options that must be the same on all members, and that take effect
// only when a server starts.
func StartupOptions() []string { return append(TokenOptions(), ZoneOption) }

// Startup maps the names that StartupOptions returns to their values. An option that has its
// default value is omitted.
type Startup map[string]string

// StartupOf returns the StartupOptions among a set of options with normalized names.
func StartupOf(options map[string]string) Startup {
	s := Startup{}
	for _, name := range StartupOptions() {
		if value := options[name]; value != "" {
			s[name] = value
		}
	}
	return s
}

// Override returns a copy of the given options, in which the StartupOptions are replaced with those
// in s.
func (s Startup) Override(options map[string]string) map[string]string {
	all := map[string]string{}
	for name, value := range options {
		if !slices.Contains(StartupOptions(), NormalizeOption(name)) {
			all[name] = value
		}
	}
	maps.Copy(all, s)
	return all
}

// runtimeOptions are the options and the time zone of a running server.
type runtimeOptions struct {
	options map[string]string // by normalized name
	zone    string
	// connections is the server's max_connections minus the reserved connections.
	connections int
	persisted   map[string]string
	pool        PoolState
}

func newRuntimeOptions(options map[string]string, zone string) runtimeOptions {
	l := runtimeOptions{options: map[string]string{}, zone: zone}
	for name, v := range options {
		normalized, _ := CommonOption(name)
		l.options[normalized] = v
	}
	return l
}

func (l runtimeOptions) startup() Startup {
	s := StartupOf(l.options)
	if l.zone != "" {
		s[ZoneOption] = l.zone
	}
	return s
}

// Options manages the server options that can change at run time. These include the options that
// must be equal on all members (see CommonOption). Options tracks both the desired values and the
// values of the running process.
type Options struct {
	*sqladmin.Client
	cfg       Config
	life      *supervisor
	variables *applier.Variables

	applying     sync.Mutex                // serializes calls of Apply
	loginChanged atomic.Pointer[time.Time] // see LoginOptionsChanged
	replaced     atomic.Pointer[Config]    // see base

	mu      sync.Mutex        // guards the fields below
	options map[string]string // desired options, set by Configure; if nil, Config.Options applies
	forAll  map[string]string // options that operators have set for all members; see SetClusterWide
	zone    string
	pinned  Startup        // set by Pin
	applied runtimeOptions // the values of the most recently started server
	// maxConnections is set by SetMaxConnections; if it is zero, Config.MaxConnections applies.
	maxConnections int
	persisted      map[string]string // set by SetPersisted
	bufferPool     int64             // set by SetBufferPool; if it is zero, Config.BufferPool applies
	// keepsLoggedCascades is set by KeepLoggedCascades.
	keepsLoggedCascades bool
}

// Configure sets the server's system time zone, and replaces the options that must be equal on all
// members (see CommonOption). An empty zone selects the machine's time zone. The change takes
// effect at the next start, or when Apply is called. All other options keep the values passed to
// Open, unless SetClusterWide overrides them.
func (o *Options) Configure(options map[string]string, zone string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.options, o.zone = maps.Clone(options), zone
}

// SetClusterWide replaces the server options that operators have set cluster-wide. Unlike
// Configure, it is not limited to the options that must be equal on all members (see CommonOption).
// The given options override those passed to Open. They take effect at the next start, or when
// Apply is called.
func (o *Options) SetClusterWide(options map[string]string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.forAll = maps.Clone(options)
}

// Pin fixes the system time zone and the full-text token sizes (the StartupOptions) for all later
// server starts. This lets a replica use the same values as the master whose transactions it
// applies. The values in s take precedence over those from Configure and SetClusterWide. Passing
// nil removes the override.
func (o *Options) Pin(s Startup) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.pinned = s
}

// Running returns the values of the StartupOptions with which the server was last started.
func (o *Options) Running() Startup {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.applied.startup()
}

// outdated reports whether the server was last started with a system time zone or full-text token
// sizes (the StartupOptions) that differ from the desired ones.
func (o *Options) outdated() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return !maps.Equal(o.applied.startup(), newRuntimeOptions(o.wanted(), o.zone).startup())
}

// wanted returns the desired options. The caller holds o.mu.
func (o *Options) wanted() map[string]string {
	all := o.base().Options
	if o.options != nil {
		all = withCommon(all, o.options)
	}
	all = maps.Clone(all)
	maps.DeleteFunc(all, func(name, _ string) bool {
		normalized, _ := CommonOption(name)
		_, set := o.forAll[normalized]
		return set
	})
	if all == nil {
		all = map[string]string{}
	}
	maps.Copy(all, o.forAll)
	if o.cfg.KeyDir != "" { // see encryptedLogs and noChangeBuffer
		maps.DeleteFunc(all, func(name, _ string) bool {
			return keyringOptions[canonical(name)] || canonical(name) == changeBuffering
		})
	}
	return o.withForeignKeys(withoutCacheLimits(all))
}

// configured returns the configuration for the next start, and records that the server will run
// with these options.
func (o *Options) configured() Config {
	o.mu.Lock()
	defer o.mu.Unlock()
	c := *o.base()
	c.Options, c.MaxConnections = o.wanted(), o.wantedConnections()
	c.BufferPool = o.wantedBufferPool()
	zone := o.zone
	if o.pinned != nil {
		c.Options, zone = o.pinned.Override(c.Options), o.pinned[ZoneOption]
		delete(c.Options, ZoneOption)
	}
	o.applied = newRuntimeOptions(c.Options, zone)
	o.applied.connections = c.MaxConnections
	o.applied.pool = PoolState{Wanted: c.BufferPool, Size: c.BufferPool}
	for _, name := range setAfterStart(c.Options) {
		delete(o.applied.options, name)
	}
	return c
}

// withCommon merges two sets of options. It takes the options that must be equal on all members
// (see CommonOption) from others, which holds the cluster's options. It takes all remaining options
// from own, which holds this node's options. Those must be kept, because they include options that
// the agent adds, such as the server certificate.
func withCommon(own, others map[string]string) map[string]string {
	all := map[string]string{}
	for name, v := range own {
		if _, common := CommonOption(name); !common {
			all[name] = v
		}
	}
	for name, v := range others {
		if _, common := CommonOption(name); common {
			all[name] = v
		}
	}
	return all
}

// setAfterStart returns the names of the options that are left out of the option file, because the
// server cannot start with them. Apply sets them on the running server instead. One is
// default_time_zone if its value is a named zone such as Europe/Paris, which the server rejects
// while its time zone tables are empty. The other is transaction_read_only, which would prevent the
// clone plugin from creating its tables.
func setAfterStart(options map[string]string) []string {
	return []string{namedZone(options), "transaction_read_only"}
}

// namedZone returns the option name "default_time_zone" if the options set it to a named zone, such
// as Europe/Paris. Otherwise it returns "". The caller must keep that option out of the option
// file, because a server with empty time zone tables refuses to start with a named zone.
func namedZone(options map[string]string) string {
	for name, v := range options {
		normalized, _ := CommonOption(name)
		if normalized == "default_time_zone" && v != "" && !strings.EqualFold(v, "SYSTEM") && !strings.ContainsAny(v[:1], "+-") {
			return normalized
		}
	}
	return ""
}

// ZoneName returns the value if the option is default_time_zone and the value is a named zone.
// Otherwise it returns "".
func ZoneName(option, value string) string {
	if namedZone(map[string]string{option: value}) == "" {
		return ""
	}
	return value
}

// Zone returns the system time zone with which the server was last started, or "" for the machine's zone.
func (o *Options) Zone() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.applied.zone
}

// zoneName is the time zone file that is generated in the server's directory if the machine has no
// file for the server's time zone.
const zoneName = "zone.tzif"

// environment returns env with the variable TZ set to the server's system time zone. It returns env
// unchanged if the server uses the machine's zone.
func (o *Options) environment(env []string) ([]string, error) {
	zone, err := zoneinfo.Supply(o.Zone(), o.cfg.path(zoneName))
	if zone == "" {
		return env, err
	}
	if env == nil {
		env = os.Environ()
	}
	return append(slices.Clone(env), "TZ="+zone), nil
}

// PasswordPolicyOption is the name under which Apply reports a rejected password policy.
const PasswordPolicyOption = "validate_password"

// Apply changes the running server to the desired settings: the options from Configure and
// SetClusterWide, the connection limit and the password policy. It also takes one step toward the
// size of the buffer pool; see Options.BufferPool. The result left lists the options
// that could not be changed, and restart reports whether the server should be restarted to change
// them. A new system time zone or full-text token size is listed in left, but never sets restart,
// because a replica must keep the same values as its source.
func (o *Options) Apply(ctx context.Context) (left []string, restart bool, err error) {
	o.applying.Lock()
	defer o.applying.Unlock()
	o.mu.Lock()
	applied := o.applied
	want := newRuntimeOptions(o.wanted(), o.zone)
	proc := o.life.current()
	want.connections, want.persisted = o.wantedConnections(), o.persisted
	wantedPool := o.wantedBufferPool()
	o.mu.Unlock()
	if proc == nil {
		return nil, false, nil
	}
	if applied.zone != want.zone {
		left = append(left, "time_zone")
	}
	now := maps.Clone(applied.options)
	for _, name := range assignmentOrder(applied.options, want.options) {
		value, set := want.options[name]
		err := o.setOption(ctx, name, value, set)
		var refused *mysql.MySQLError
		switch {
		case errors.Is(err, applier.ErrValueInUse):
			left = append(left, name)
			continue
		case errors.As(err, &refused):
			static := refused.Number == wire.CodeWrongVariableKind || refused.Number == wire.CodeUnknownVariable
			left, restart = append(left, name), restart || (static && !slices.Contains(TokenOptions(), name))
			continue
		case err != nil:
			return left, restart, err
		case set:
			now[name] = value
		default:
			delete(now, name)
		}
		o.cfg.Logger.Info("option changed", "option", name, "value", value)
	}
	if err := o.reloadTLS(ctx, applied.options, now); err != nil {
		return left, restart, err
	}
	if err := o.ApplyPasswordPolicy(ctx); wire.IsServerError(err) {
		left = append(left, PasswordPolicyOption)
	} else if err != nil {
		return left, restart, err
	}
	if err := o.applyPersisted(ctx, applied.persisted, want.persisted); err != nil {
		return left, restart, err
	}
	connections, err := o.applyConnections(ctx, applied.connections, want.connections)
	pool, poolErr := o.resizeBufferPool(ctx, applied.pool, wantedPool)
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.life.current() == proc {
		o.applied.options = now
		o.applied.connections = connections
		o.applied.persisted = want.persisted
		o.applied.pool = pool
	}
	return left, restart, errors.Join(err, poolErr)
}

// assignmentOrder returns the options that differ between two sets of options, in the order in
// which SET GLOBAL must assign them. Assigning either character_set_server or collation_server
// changes both variables. If either variable differs, the two are therefore assigned last, with
// character_set_server first. A variable is moved or added to the end only if the new options (the
// parameter "to") contain it.
func assignmentOrder(from, to map[string]string) []string {
	const charset, collation = "character_set_server", "collation_server"
	names := sqladmin.ChangedOptions(from, to)
	if !slices.Contains(names, charset) && !slices.Contains(names, collation) {
		return names
	}
	for _, name := range []string{charset, collation} {
		if _, set := to[name]; set {
			names = append(slices.DeleteFunc(names, func(other string) bool { return other == name }), name)
		}
	}
	return names
}

// ErrEmptyValue means that an option cannot be set to the empty string, because an option without a
// value means ON.
var ErrEmptyValue = errors.New("the option cannot be empty")

// Try checks whether Apply could set an option to a value, and returns the server's error if not.
// If the parameter set is false, Try checks whether the option could be reset to its default.
//
// Try changes nothing. It sends "SET GLOBAL name = value, SESSION sql_notes = 'phxsql_invalid'",
// whose second assignment always fails. The server checks all assignments in order before it makes
// any, so an error about sql_notes shows that the first assignment is valid.
func (o *Options) Try(ctx context.Context, name, value string, set bool) error {
	const invalid = "phxsql_invalid"
	if set && value == "" && !textOptions[name] {
		return ErrEmptyValue
	}
	assignment, args := o.assignment(name, value, set)
	err := o.Exec(ctx, "check option "+name, "SET "+assignment+", SESSION sql_notes = '"+invalid+"'", args...)
	if refused, ok := errors.AsType[*mysql.MySQLError](err); ok && strings.Contains(refused.Message, "'sql_notes' can't be set to the value of '"+invalid) {
		return nil
	}
	return err
}

// compiledDefaults holds MySQL's built-in defaults of a few options. For these options, SET GLOBAL
// ... = DEFAULT does not restore the built-in default, but the value with which the server was
// started.
var compiledDefaults = map[string]string{
	"character_set_filesystem": "binary", "default_time_zone": "SYSTEM", "lc_messages": "en_US", "lc_time_names": "en_US",
}

// assignment returns the part of a SET statement that sets a global variable to value. If the
// parameter set is false, value is ignored, and the variable is reset to the default that it would
// have after a restart.
func (o *Options) assignment(name, value string, set bool) (text string, args []any) {
	if !set && name == "collation_server" { // select the default collation of the default character set
		name = "character_set_server"
	}
	if !set {
		value, set = o.base().preference(name)
	}
	if !set {
		value, set = compiledDefaults[name]
	}
	variable := name
	if name == "default_time_zone" {
		variable = "time_zone"
	}
	text = "DEFAULT"
	if set {
		if value == "" && !textOptions[name] {
			value = "ON" // a bare option name means ON, as in an option file
		}
		text, args = "?", []any{sqladmin.GlobalValue(value)}
	}
	return "GLOBAL " + variable + " = " + text, args
}

// preference returns the default value that PhxSQL gives to an option. It reports false if PhxSQL
// leaves the option at MySQL's default.
func (c Config) preference(name string) (value string, ok bool) {
	var f optionFile
	c.writeDefaults(&f)
	for line := range strings.Lines(f.b.String()) {
		if value, ok := strings.CutPrefix(strings.TrimSpace(line), name+"="); ok {
			return value, true
		}
	}
	return "", false
}

// NormalizeOption returns an option name in lowercase, with underscores and without "loose_".
func NormalizeOption(name string) string {
	return strings.TrimPrefix(strings.ReplaceAll(strings.ToLower(name), "-", "_"), "loose_")
}
