package table

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// variable is a session variable on which the value of a generated column can depend.
type variable struct {
	name   string
	values []string // the candidate values; the first is the most common
}

// divPrecision is the index of div_precision_increment in the variables array. The server reads
// this variable when it opens a table; it reads all the other variables for each row.
const divPrecision = 0

// timeZone is the index of time_zone in the variables array.
const timeZone = 1

var variables = [...]variable{
	divPrecision: {"div_precision_increment", defaultOr(slices.Concat(numbers(4, 30), numbers(0, 3)))},
	timeZone:     {"time_zone", timeZones()},
	{"default_week_format", defaultOr(numbers(0, 7))},
	{"sql_mode", []string{"'" + SQLMode + "'", "'" + SQLMode + ",TIME_TRUNCATE_FRACTIONAL'", "'" + SQLMode + ",PAD_CHAR_TO_FULL_LENGTH'"}},
	{"lc_time_names", defaultOr(numbers(0, 110))},
	{"block_encryption_mode", defaultOr(encryptionModes())},
}

// defaultOr returns the values to try for a PinnedVariable: DEFAULT, which is the global value,
// followed by the given values. The global value comes first because it is the most likely one: a
// cluster allows no other value for a table that depends on the variable.
func defaultOr(others []string) []string { return append([]string{"DEFAULT"}, others...) }

func numbers(from, to int) []string {
	var list []string
	for n := from; n <= to; n++ {
		list = append(list, strconv.Itoa(n))
	}
	return list
}

// timeZones returns all UTC offsets in use, whole hours first. They are the values of time_zone
// that are tried in order to reproduce a generated column. Named time zones are not needed, because
// each row can be written with its own offset.
func timeZones() []string {
	var list []string
	for _, minute := range []int{0, 30, 45, 15} {
		for hour := range 14 {
			list = append(list, fmt.Sprintf("'+%02d:%02d'", hour, minute))
			if hour > 0 {
				list = append(list, fmt.Sprintf("'-%02d:%02d'", hour, minute))
			}
		}
	}
	return append(list, "'+14:00'", "'SYSTEM'")
}

func encryptionModes() []string {
	var list []string
	for _, mode := range []string{"ecb", "cbc", "cfb1", "cfb8", "cfb128", "ofb"} {
		for _, bits := range []int{128, 192, 256} {
			list = append(list, fmt.Sprintf("'aes-%d-%s'", bits, mode))
		}
	}
	return list
}

// environment is one combination of values for the session variables on which generated columns can
// depend. For each entry of the array "variables", it holds the index of the chosen value.
type environment [len(variables)]int

func (e environment) statement() string {
	var assignments []string
	for i, v := range variables {
		assignments = append(assignments, v.name+" = "+v.values[e[i]])
	}
	return "SET SESSION " + strings.Join(assignments, ", ")
}

// resetEnvironment is the SET statement that resets the session variables on which generated
// columns can depend. It undoes the statement that environment.statement returns.
const resetEnvironment = Settings +
	", div_precision_increment = DEFAULT, default_week_format = DEFAULT, lc_time_names = DEFAULT, block_encryption_mode = DEFAULT"
