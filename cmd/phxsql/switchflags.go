package main

import "github.com/spf13/pflag"

// switchValue is a Boolean flag's value without the method by which pflag recognizes it.
type switchValue struct{ pflag.Value }

// showAsSwitches makes the help list Boolean flags as "--wait" instead of "--wait[=true|false]".
// The flags accept the same arguments as before.
func showAsSwitches(flags *pflag.FlagSet) {
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Value.Type() == "bool" {
			f.Value = switchValue{f.Value}
		}
	})
}
