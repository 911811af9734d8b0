package config

import (
	"fmt"
	"time"
)

// DefaultLogKeep is the default of Log.Keep.
const DefaultLogKeep Size = 256 << 20

// Period returns how long entries of the replicated log are retained if space allows: log.keep_for,
// or 24 hours by default. The default is 0 if log.keep is below DefaultLogKeep, because an operator
// who lowers log.keep wants a short log.
func (l Log) Period() time.Duration {
	if l.KeepFor == "" && l.Keep >= DefaultLogKeep {
		return 24 * time.Hour
	}
	d, _ := time.ParseDuration(l.KeepFor) // KeepFor was validated when the configuration was loaded
	return d
}

func (l Log) check(k *checker) {
	k.add(l.Keep >= 1<<20, "log.keep", fmt.Sprintf("is %v, must be at least 1MiB", l.Keep), "")
	k.add(l.Limit == 0 || l.Limit >= 2*l.Keep, "log.limit", fmt.Sprintf("is %v, less than twice log.keep (%v)", l.Limit, l.Keep), "")
	if l.KeepFor == "" {
		return
	}
	var d Duration
	if err := d.UnmarshalText([]byte(l.KeepFor)); err != nil {
		k.fault("log.keep_for", err)
		return
	}
	k.between("log.keep_for", d, 0, 365*24*time.Hour)
}
