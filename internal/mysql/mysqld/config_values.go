package mysqld

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/big"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/install"
)

// mysqld accepts almost any value for a numeric or Boolean option, and uses the nearest one that it
// supports: wait_timeout = 0 means one second, and slow_query_log = yes means OFF. The functions in
// this file find such values by reading the table that "mysqld --verbose --help" prints.

// CheckValues returns an error for each option whose value mysqld would replace with another. It
// does not check options that mysqld does not list, such as those of a plugin that is loaded later.
func CheckValues(ctx context.Context, in install.Install, options map[string]string) error {
	var faults []error
	for _, name := range slices.Sorted(maps.Keys(options)) {
		faults = append(faults, checkValue(ctx, in, name, options[name]))
	}
	return errors.Join(faults...)
}

// adjustedValue returns the value that mysqld would use for an option. That is the given text, unless
// mysqld would change its meaning.
func adjustedValue(ctx context.Context, in install.Install, name, value string) (string, error) {
	if value == "" || slices.Contains(dependOnFileLimit, canonical(name)) {
		return value, nil
	}
	used, err := usedValue(ctx, in, name, value)
	if err != nil {
		return "", err
	}
	if used == "FALSE" && !slices.Contains([]string{"0", "OFF", "FALSE"}, strings.ToUpper(value)) {
		return "OFF", nil
	}
	given, actual := parseNumber(value), parseNumber(used)
	if actual != nil && hasTimeUnit(name, value) {
		return plainNumber(used), nil
	}
	if given == nil || actual == nil || isPrintedAs(given, actual, used) {
		return value, nil
	}
	return plainNumber(used), nil
}

func checkValue(ctx context.Context, in install.Install, name, value string) error {
	used, err := adjustedValue(ctx, in, name, value)
	switch {
	case err != nil || used == value:
		return err
	case used == "OFF":
		return fmt.Errorf("mysqld would use OFF for %s = %s: write ON or OFF", name, value)
	case hasTimeUnit(name, value):
		return fmt.Errorf("mysqld would use %s for %s = %s: it reads the unit as a size, so write a plain number", used, name, value)
	}
	lowest, err := usedValue(ctx, in, name, strconv.Itoa(-math.MaxInt))
	if err != nil {
		return err
	}
	highest, err := usedValue(ctx, in, name, strconv.Itoa(math.MaxInt))
	if err != nil {
		return err
	}
	lowest, highest = plainNumber(lowest), plainNumber(highest)
	limits := fmt.Sprintf("its range is %s to %s", lowest, highest)
	if used != lowest && used != highest {
		limits += ", and mysqld rounds the value down to a multiple of the option's block size"
	}
	return fmt.Errorf("mysqld would use %s for %s = %s: %s", used, name, value, limits)
}

var (
	timeOption = regexp.MustCompile(`(^|_)(timeout|time|seconds|interval|delay)($|_)`)
	timeValue  = regexp.MustCompile(`(?i)^\d+m[a-z]*$`)
)

// hasTimeUnit reports whether a duration is given in minutes or milliseconds. mysqld looks only at the first letter of
// a unit, and multiplies by 1048576.
func hasTimeUnit(name, value string) bool {
	return timeOption.MatchString(canonical(name)) && timeValue.MatchString(value)
}

// dependOnFileLimit lists the options that mysqld adjusts to the limit of open files. Their values
// in a process without the server's other options say nothing about the server.
var dependOnFileLimit = []string{"max_connections", "open_files_limit", "table_open_cache"}

// usedValue returns the value that mysqld derives from an option, or "" if it does not list the option.
func usedValue(ctx context.Context, in install.Install, name, value string) (string, error) {
	dir, err := os.MkdirTemp("", "phxsql-options-")
	if err != nil {
		return "", fmt.Errorf("check the value of %s: %w", name, err)
	}
	defer os.RemoveAll(dir) //nolint:errcheck // a leftover directory is harmless
	ctx, cancel := context.WithTimeout(ctx, validateTimeout)
	defer cancel()
	listed := strings.ReplaceAll(canonical(name), "_", "-")
	out, err := in.Command(ctx, "mysqld", "--no-defaults", "--datadir="+dir, "--loose-"+listed+"="+value, "--verbose", "--help").Output()
	_, table, found := strings.Cut(string(out), "Variables (--variable-name=value)")
	if !found {
		return "", fmt.Errorf("check the value of %s: %w", name, errors.Join(errors.New("mysqld has not listed its options"), context.Cause(ctx), err))
	}
	for line := range strings.Lines(table) {
		if used, ok := strings.CutPrefix(line, listed+" "); ok {
			return strings.TrimSpace(used), nil
		}
	}
	return "", nil
}

var numberWithUnit = regexp.MustCompile(`^([-+]?(?:\d+\.?\d*|\.\d+)(?:[eE][-+]?\d{1,3})?)(?i:([KMGTPE])(?:iB|B)?)?$`)

// parseNumber parses a number with an optional unit, such as 64M or 64MiB. It returns nil for any other text.
func parseNumber(text string) *big.Rat {
	match := numberWithUnit.FindStringSubmatch(text)
	if match == nil {
		return nil
	}
	number, ok := new(big.Rat).SetString(match[1])
	if !ok || match[2] == "" {
		return number
	}
	power := 1 + strings.Index("KMGTPE", strings.ToUpper(match[2]))
	return number.Mul(number, big.NewRat(1<<(10*power), 1))
}

// isPrintedAs reports whether mysqld prints the given number as the text, whose value is printed. It
// prints integer options exactly, and floating-point options with six significant digits.
func isPrintedAs(given, printed *big.Rat, text string) bool {
	if given.IsInt() && !strings.Contains(text, "e") {
		return given.Cmp(printed) == 0
	}
	approximate, _ := given.Float64()
	return parseNumber(strconv.FormatFloat(approximate, 'g', 6, 64)).Cmp(printed) == 0
}

// plainNumber removes the exponent from a number such as 3.1536e+07.
func plainNumber(text string) string {
	if number := parseNumber(text); number != nil && number.IsInt() {
		return number.RatString()
	}
	return text
}

// upperLimits maps an option to the variable above whose value InnoDB does not set it.
var upperLimits = map[string]string{
	"innodb_io_capacity":             "innodb_io_capacity_max",
	"innodb_max_dirty_pages_pct_lwm": "innodb_max_dirty_pages_pct",
}

// CheckLimits returns an error if the changed options would put a variable of the running server
// above the variable that limits it. InnoDB would then change one of the two.
func (o *Options) CheckLimits(ctx context.Context, changed map[string]string) error {
	values := map[string]string{}
	for name, value := range changed {
		values[canonical(name)] = value
	}
	for _, limited := range slices.Sorted(maps.Keys(upperLimits)) {
		limit := upperLimits[limited]
		if values[limited] == "" && values[limit] == "" {
			continue
		}
		for _, name := range []string{limited, limit} {
			if values[name] != "" {
				continue
			}
			var current string
			if err := o.QueryRow(ctx, "read "+name, "SELECT @@GLOBAL."+name, &current); err != nil {
				return err
			}
			values[name] = current
		}
		if low, high := parseNumber(values[limited]), parseNumber(values[limit]); low != nil && high != nil && low.Cmp(high) > 0 {
			return fmt.Errorf("%s = %s would exceed %s = %s, and mysqld would make them equal: change the other option first",
				limited, values[limited], limit, values[limit])
		}
	}
	return nil
}
