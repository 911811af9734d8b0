package config

import (
	"fmt"
	"strconv"
)

// ValidatePassword configures MySQL's component validate_password on the master. Except for
// Enabled, the keys are the component's variables.
type ValidatePassword struct {
	// Enabled makes the master reject passwords that do not satisfy the policy.
	Enabled bool `toml:"enabled" scope:"cluster"`
	// Policy is LOW, which checks only the length, MEDIUM or STRONG.
	Policy string `toml:"policy" scope:"cluster"`
	// Length is the minimum number of characters.
	Length int `toml:"length" scope:"cluster"`
	// MixedCaseCount is the minimum number of lowercase letters, and of uppercase letters.
	MixedCaseCount int `toml:"mixed_case_count" scope:"cluster"`
	// NumberCount is the minimum number of digits.
	NumberCount int `toml:"number_count" scope:"cluster"`
	// SpecialCharCount is the minimum number of characters that are neither letters nor digits.
	SpecialCharCount int `toml:"special_char_count" scope:"cluster"`
	// CheckUserName rejects a password that equals the user name of the session.
	CheckUserName bool `toml:"check_user_name" scope:"cluster"`
	// ChangedCharactersPercentage is the share of characters that must differ from the current
	// password.
	ChangedCharactersPercentage int `toml:"changed_characters_percentage" scope:"cluster"`
}

// ValidatePasswordPrefix is the prefix of the configuration keys in ValidatePassword, and also of
// MySQL's system variables for the component.
const ValidatePasswordPrefix = "validate_password."

// maxPasswordLength is the length of the longest password that validate_password examines.
const maxPasswordLength = 100

// PasswordPolicies lists the values of ValidatePassword.Policy, in the order of MySQL's numbers for
// them.
func PasswordPolicies() []string { return []string{"LOW", "MEDIUM", "STRONG"} }

// minLength returns the effective minimum length, which MySQL raises to fit the required characters.
func (v ValidatePassword) minLength() int {
	return max(v.Length, 2*v.MixedCaseCount+v.NumberCount+v.SpecialCharCount)
}

// Variables returns the values of the component's variables, or nil if it is not enabled.
func (v ValidatePassword) Variables() map[string]string {
	if !v.Enabled {
		return nil
	}
	checkUserName := "OFF"
	if v.CheckUserName {
		checkUserName = "ON"
	}
	return map[string]string{
		"policy": v.Policy, "length": strconv.Itoa(v.minLength()), "mixed_case_count": strconv.Itoa(v.MixedCaseCount),
		"number_count": strconv.Itoa(v.NumberCount), "special_char_count": strconv.Itoa(v.SpecialCharCount),
		"check_user_name": checkUserName, "changed_characters_percentage": strconv.Itoa(v.ChangedCharactersPercentage),
	}
}

func (v ValidatePassword) check(k *checker) {
	k.oneOf(ValidatePasswordPrefix+"policy", v.Policy, PasswordPolicies()...)
	k.add(v.minLength() <= maxPasswordLength, ValidatePasswordPrefix+"length",
		fmt.Sprintf("the policy requires %d characters, must be at most %d", v.minLength(), maxPasswordLength), "")
	k.add(v.ChangedCharactersPercentage <= 100, ValidatePasswordPrefix+"changed_characters_percentage", "must be at most 100", "")
}
