package replaydiff

import (
	"math/rand/v2"
	"strings"
)

const (
	repeatableRead  = "REPEATABLE-READ"
	readCommitted   = "READ-COMMITTED"
	readUncommitted = "READ-UNCOMMITTED"
	serializable    = "SERIALIZABLE"
)

// variables have both a global and a session value. The first value is MySQL's default.
var variables = [...]struct {
	name   string
	values []string
}{
	{"transaction_isolation", []string{"'" + repeatableRead + "'", "'" + readCommitted + "'", "'" + serializable + "'"}},
	{"time_zone", []string{"'SYSTEM'", "'+05:30'", "'-08:00'"}},
	{"sql_mode", []string{
		"'ONLY_FULL_GROUP_BY,STRICT_TRANS_TABLES,NO_ZERO_IN_DATE,NO_ZERO_DATE,ERROR_FOR_DIVISION_BY_ZERO,NO_ENGINE_SUBSTITUTION'",
		"'PIPES_AS_CONCAT,NO_ENGINE_SUBSTITUTION'",
	}},
	{"div_precision_increment", []string{"4", "1", "8"}},
	{"group_concat_max_len", []string{"1024", "4"}},
	{"default_week_format", []string{"0", "3"}},
	{"lc_time_names", []string{"'en_US'", "'de_DE'"}},
}

// Defaults selects the global values that sessions take at their login. The zero value is MySQL's defaults.
type Defaults [len(variables)]int

// GenerateDefaults returns random defaults.
func GenerateDefaults(random *rand.Rand) (d Defaults) {
	for i, v := range variables {
		d[i] = random.IntN(len(v.values))
	}
	return d
}

// Statement returns the SET statement for a scope, which is GLOBAL or SESSION.
func (d Defaults) Statement(scope string) string { return "SET " + d.join(scope+" ", ", ") }

// Query returns a query whose value is true if a server has these defaults.
func (d Defaults) Query() string { return "SELECT " + d.join("@@global.", " AND ") }

func (d Defaults) join(prefix, separator string) string {
	var terms []string
	for i, v := range variables {
		terms = append(terms, prefix+v.name+" = "+v.values[d[i]])
	}
	return strings.Join(terms, separator)
}

func (d Defaults) isolation() string { return strings.Trim(variables[0].values[d[0]], "'") }
