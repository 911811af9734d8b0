package mysqld

import (
	"maps"

	"github.com/phxsql/phxsql/internal/mysql/defects"
	"github.com/phxsql/phxsql/internal/mysql/install"
)

// From 9.6 on, MySQL executes foreign key actions in its SQL layer by default, and logs the rows
// that they change. A release in which that implementation has known defects uses InnoDB's native
// foreign keys, unless it is configured otherwise. Each row event records how it was logged, and a
// replica applies it accordingly, whatever its own setting is.

// NativeForeignKeysOption is the startup option that makes InnoDB execute foreign key actions.
const NativeForeignKeysOption = defects.NativeForeignKeys

// cascadeTriggersOption lets foreign key actions fire triggers. It has no effect with native
// foreign keys.
const cascadeTriggersOption = "enable_cascade_triggers"

// CanLogCascades reports whether a release has the option NativeForeignKeysOption. Earlier releases
// have only native foreign keys.
func CanLogCascades(v install.Version) bool { return v.AtLeast(9, 6) }

// NeedsNativeForeignKeys reports whether a release has known defects that native foreign keys avoid.
func NeedsNativeForeignKeys(v install.Version) bool {
	_, needs := defects.Settings(v.Release())[NativeForeignKeysOption]
	return needs
}

// LogsCascades reports whether a release executes foreign key actions in its SQL layer when it runs
// with the given options. See Options.KeepLoggedCascades for keep.
func LogsCascades(v install.Version, options map[string]string, keep bool) bool {
	if !CanLogCascades(v) {
		return false
	}
	if native, set := NativeForeignKeys(options); set {
		return !native
	}
	return keep || !NeedsNativeForeignKeys(v)
}

// NativeForeignKeys returns the value of NativeForeignKeysOption, and whether the options set it.
func NativeForeignKeys(options map[string]string) (native, set bool) {
	return switchOption(options, NativeForeignKeysOption)
}

// CascadeTriggers reports whether the options let foreign key actions fire triggers.
func CascadeTriggers(options map[string]string) bool {
	on, _ := switchOption(options, cascadeTriggersOption)
	return on
}

// switchOption returns the value of a Boolean option in any spelling, and whether it is set.
func switchOption(options map[string]string, option string) (on, set bool) {
	for name, value := range options {
		if canonical(name) == canonical(option) {
			return enables(name, value), true
		}
	}
	return false, false
}

// KeepLoggedCascades makes MySQL's SQL layer the default for foreign keys, instead of InnoDB. An
// explicit option takes precedence. The change takes effect at the next start.
func (o *Options) KeepLoggedCascades(keep bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.keepsLoggedCascades = keep
}

// LogsCascades reports whether the server was last started with foreign keys in the SQL layer.
func (o *Options) LogsCascades() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.applied.logsCascades()
}

// foreignKeysOutdated reports whether the server must restart to use the desired implementation of
// foreign keys.
func (o *Options) foreignKeysOutdated() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.applied.logsCascades() != newRuntimeOptions(o.wanted(), o.zone).logsCascades()
}

func (l runtimeOptions) logsCascades() bool {
	native, set := NativeForeignKeys(l.options)
	return set && !native
}

// withForeignKeys returns a copy of the options that sets NativeForeignKeysOption in one spelling,
// so that an explicit value that equals the default needs no restart. The caller holds o.mu.
func (o *Options) withForeignKeys(options map[string]string) map[string]string {
	if !CanLogCascades(o.base().Install.Version) {
		return options
	}
	native := !LogsCascades(o.base().Install.Version, options, o.keepsLoggedCascades)
	all := map[string]string{}
	maps.Copy(all, options)
	maps.DeleteFunc(all, func(name, _ string) bool { return canonical(name) == NativeForeignKeysOption })
	all[NativeForeignKeysOption] = onOff(native)
	return all
}
