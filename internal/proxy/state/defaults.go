package state

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
)

// defaults holds the values that a connection's variables had after its login, COM_CHANGE_USER or
// COM_RESET_CONNECTION. They are read in the session itself, so they include the effects of init_connect, and
// cannot race with SET GLOBAL. The value is immutable, and shared between sessions; see DefaultsCache.
type defaults struct {
	names  []string // those of defaultVariables that the server has
	values map[string]string
	// condition is an SQL expression that is true in a session that has these values.
	condition string
}

// valuesPerColumn keeps each column of readDefaults below the smallest max_allowed_packet.
const valuesPerColumn = 30

// readDefaults reads those of the named variables that the server has. It changes FOUND_ROWS().
func readDefaults(server server, names []string) (*defaults, error) {
	for {
		var columns []string
		for part := range slices.Chunk(names, valuesPerColumn) {
			columns = append(columns, joinVariables(part))
		}
		parts, err := server.values(columns...)
		if err == nil {
			return parseDefaults(names, []byte(strings.Join(parts, "\x00")))
		}
		i := indexOfUnknown(names, err)
		if i < 0 {
			return nil, err
		}
		names = slices.Concat(names[:i], names[i+1:])
	}
}

// indexOfUnknown returns the index of the variable that an error reports as unknown, or -1.
func indexOfUnknown(names []string, err error) int {
	e, ok := errors.AsType[*wire.Error](err)
	if !ok || e.Code != wire.CodeUnknownVariable {
		return -1
	}
	return slices.IndexFunc(names, func(name string) bool { return strings.Contains(e.Message, "'"+name+"'") })
}

// joinVariables returns an expression for the values of the variables, separated by zero bytes.
func joinVariables(names []string) string {
	arguments := []string{beginJoin}
	for _, name := range names {
		argument := "@@" + name
		if slices.Contains(nullableVariables, name) {
			argument = "IFNULL(" + argument + ",'')"
		}
		arguments = append(arguments, argument)
	}
	return strings.Join(arguments, ",") + ")"
}

// parseDefaults decodes the value of joinVariables.
func parseDefaults(names []string, joined []byte) (*defaults, error) {
	values := strings.Split(string(joined), "\x00")
	if len(values) != len(names) {
		return nil, fmt.Errorf("read the session's defaults: %d values for %d variables: %w", len(values), len(names), protocol.ErrProtocol)
	}
	d := &defaults{names: names, values: make(map[string]string, len(names))}
	d.condition = fmt.Sprintf("SHA2(%s, 256) <=> '%x'", joinVariables(names), sha256.Sum256(joined))
	for i, name := range names {
		switch {
		case !slices.Contains(booleanVariables, name):
			d.values[name] = values[i]
		case values[i] == "0":
			d.values[name] = "OFF"
		default:
			d.values[name] = "ON"
		}
	}
	return d, nil
}

// restore assigns the defaults that a new connection lacks, and reports whether it has lacked none.
// It returns the server's error if one of essentialVariables is refused. It changes FOUND_ROWS().
func (d *defaults) restore(server server) (complete bool, err error) {
	current, err := readDefaults(server, d.names)
	if err != nil {
		return false, err
	}
	differing := d.missingFrom(current)
	if len(differing) == 0 {
		return true, nil
	}
	return false, assignDefaults(server, differing, current)
}

func assignDefaults(server server, differing []variable, current *defaults) error {
	assignments := make([]string, len(differing))
	for i, v := range differing {
		assignments[i] = v.assignment()
	}
	if err := server.exec(beginAssignment + strings.Join(assignments, ", ")); !refused(err) {
		return err
	}
	for _, v := range differing {
		err := server.exec(beginAssignment + v.assignment())
		if refused(err) && rewrite.Settable[v.name] != "" {
			err = server.exec(v.procedureCall())
		}
		if !slices.Contains(essentialVariables, v.name) {
			err = UnlessRefused(err)
		}
		if err != nil {
			return fmt.Errorf("keep %s = %s from its login, where the server has %s: %w", v.name, v.value, current.values[v.name], err)
		}
	}
	return nil
}

// missingFrom returns the variables that must be assigned in a connection that has the current defaults.
func (d *defaults) missingFrom(current *defaults) (list []variable) {
	differs := func(name string) bool { return d.values[name] != current.values[name] }
	for _, name := range current.names {
		needed := differs(name)
		switch name {
		case "sql_big_selects": // an assignment to max_join_size changes it
			needed = needed || differs("max_join_size")
		case "max_allowed_packet": // it is read-only, and a higher limit changes no result that was within the lower one
			needed = current.number(name) < d.number(name)
		}
		if needed {
			list = append(list, variable{name, d.values[name]})
		}
	}
	return list
}

func (d *defaults) number(name string) uint64 {
	n, _ := strconv.ParseUint(d.values[name], 10, 64) // the server returns a valid number
	return n
}
