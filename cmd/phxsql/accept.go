package main

import (
	"encoding/csv"
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// acceptValue is the value of --accept, with which the user acknowledges risks by name. No name
// stands for all risks, so an acknowledgement for one command cannot waive another one's check.
type acceptValue struct {
	risk     string
	accepted *bool
	// others receives all other names. If it is nil, they are refused.
	others *[]string
	// next is the command's next risk, if it has several.
	next *acceptValue
}

// acceptFlag adds --accept to a command that is refused because of a risk, unless the user names
// that risk. It can be called once for each risk.
func acceptFlag(cmd *cobra.Command, accepted *bool, risk, effect string) *acceptValue {
	v := &acceptValue{risk: risk, accepted: accepted}
	if f := cmd.Flags().Lookup("accept"); f != nil {
		v.next, f.Value = f.Value.(*acceptValue), v
		f.Usage += "; " + risk + ": " + effect
		return v
	}
	cmd.Flags().Var(v, "accept", risk+": "+effect)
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
		switch risks, found := v.accept(name); {
		case found:
		case v.others == nil:
			return errors.New("the risk of this command is " + strings.Join(risks, " or "))
		default:
			*v.others = append(*v.others, name)
		}
	}
	return nil
}

// accept acknowledges a risk. If the command has no risk of that name, it returns the names of those that it has.
func (v *acceptValue) accept(name string) (risks []string, found bool) {
	for ; v != nil; v = v.next {
		if name == v.risk {
			*v.accepted = true
			return nil, true
		}
		risks = slices.Insert(risks, 0, v.risk)
	}
	return risks, false
}

func (*acceptValue) String() string { return "" }

func (*acceptValue) Type() string { return "strings" }
