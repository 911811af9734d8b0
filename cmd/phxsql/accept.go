package main

import (
	"encoding/csv"
	"errors"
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
}

// acceptFlag adds --accept to a command that is refused because of a risk, unless the user names
// that risk.
func acceptFlag(cmd *cobra.Command, accepted *bool, risk, effect string) *acceptValue {
	v := &acceptValue{risk: risk, accepted: accepted}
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
		switch {
		case name == v.risk:
			*v.accepted = true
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
