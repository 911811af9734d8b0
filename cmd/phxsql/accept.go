package main

import (
	"encoding/csv"
	"errors"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// acceptValue is the value of --accept, with which the user acknowledges risks by name. No name
// stands for all risks, so an acknowledgement for one command cannot waive another one's check.
type acceptValue struct {
	flags *pflag.FlagSet
	risk  string
	// others receives all other names. If it is nil, they are refused.
	others *[]string
}

// acceptFlag adds --accept to a command that is refused because of a risk, unless the user names
// that risk. The risk is also the hidden switch "accept RISK", to which flagAliases can refer.
func acceptFlag(cmd *cobra.Command, accepted *bool, risk, effect string) *acceptValue {
	f := cmd.Flags()
	f.BoolVar(accepted, "accept "+risk, false, effect)
	f.Lookup("accept " + risk).Hidden = true
	v := &acceptValue{flags: f, risk: risk}
	f.Var(v, "accept", risk+": "+effect)
	return v
}

// Set reads a list as other flags do: separated by commas, with double quotes around a name that
// contains one.
func (v *acceptValue) Set(list string) error {
	if list == "" {
		return nil
	}
	names, err := csv.NewReader(strings.NewReader(list)).Read()
	if err != nil {
		return err
	}
	for _, name := range names {
		switch {
		case name == v.risk:
			if err := v.flags.Set("accept "+name, "true"); err != nil {
				return err
			}
		case v.others == nil:
			return errors.New("the risk of this command is " + v.risk)
		default:
			*v.others = append(*v.others, name)
		}
	}
	return nil
}

func (*acceptValue) String() string { return "" }

func (*acceptValue) Type() string { return "strings" }
