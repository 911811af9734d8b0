package config

import (
	"errors"
	"fmt"
	"math"
	"net"
	"strconv"
	"strings"
	"time"
)

// Duration is a length of time written with a unit, such as "900ms" or "10s".
type Duration time.Duration

// D returns the duration as a time.Duration.
func (d Duration) D() time.Duration { return time.Duration(d) }

// String formats the duration with its units. It omits trailing zeros, as in "168h" or "1h30m".
func (d Duration) String() string {
	text := time.Duration(d).String()
	if strings.HasSuffix(text, "m0s") {
		text = strings.TrimSuffix(text, "0s")
	}
	if strings.HasSuffix(text, "h0m") {
		text = strings.TrimSuffix(text, "0m")
	}
	return text
}

// MarshalText writes the duration with its unit.
func (d Duration) MarshalText() ([]byte, error) { return []byte(d.String()), nil }

// UnmarshalText reads a duration with its unit.
func (d *Duration) UnmarshalText(b []byte) error {
	v, err := time.ParseDuration(string(b))
	if err != nil {
		return fmt.Errorf("%q is not a duration with a unit, such as \"900ms\" or \"10s\"%s", b, durationHint(string(b)))
	}
	*d = Duration(v)
	return nil
}

// Size is a number of bytes written with a unit, such as "64MiB".
type Size int64

var sizeUnits = []struct {
	suffix string
	factor Size
}{
	{"KiB", 1 << 10}, {"MiB", 1 << 20}, {"GiB", 1 << 30}, {"TiB", 1 << 40},
	{"KB", 1e3}, {"MB", 1e6}, {"GB", 1e9}, {"TB", 1e12}, {"B", 1},
}

// String formats the size with the largest binary unit that keeps it exact.
func (s Size) String() string {
	for i := 3; i >= 0; i-- {
		if u := sizeUnits[i]; s >= u.factor && s%u.factor == 0 {
			return strconv.FormatInt(int64(s/u.factor), 10) + u.suffix
		}
	}
	return strconv.FormatInt(int64(s), 10) + "B"
}

// MarshalText writes the size with the largest unit that keeps it exact.
func (s Size) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// UnmarshalText reads an integer with a case-insensitive unit.
func (s *Size) UnmarshalText(b []byte) error {
	v, err := parseSize(string(b))
	if err != nil {
		return fmt.Errorf("%q is not a size with a unit, such as \"64MiB\" or \"2GiB\"%s", b, sizeHint(string(b)))
	}
	*s = v
	return nil
}

func parseSize(text string) (Size, error) {
	for _, u := range sizeUnits {
		at := len(text) - len(u.suffix)
		if at < 0 || !strings.EqualFold(text[at:], u.suffix) {
			continue
		}
		num := text[:at]
		n, err := strconv.ParseUint(strings.TrimSpace(num), 10, 63)
		if err != nil {
			return 0, err
		}
		if n > math.MaxInt64/uint64(u.factor) {
			return 0, errors.New("too large")
		}
		return Size(n) * u.factor, nil
	}
	return 0, errors.New("no unit")
}

// durationHint suggests the correct spelling for a duration that is written in another program's
// notation, such as "7d", "900" or "1 s".
func durationHint(text string) string {
	text = strings.ToLower(strings.ReplaceAll(text, " ", ""))
	if n, err := strconv.ParseUint(text, 10, 31); err == nil {
		return fmt.Sprintf(": write \"%dms\" or \"%ds\"", n, n)
	}
	if days, ok := strings.CutSuffix(text, "d"); ok {
		if n, err := strconv.ParseUint(days, 10, 16); err == nil {
			return fmt.Sprintf(": write \"%dh\"", 24*n)
		}
	}
	if _, err := time.ParseDuration(text); err == nil {
		return fmt.Sprintf(": write %q", text)
	}
	return ""
}

// sizeHint suggests the correct spelling for a size in an unsupported notation, such as mysqld's
// "128M" or "1,5GiB".
func sizeHint(text string) string {
	num := strings.TrimRight(strings.ReplaceAll(strings.ToLower(text), ",", "."), "ib ")
	for i, unit := range "kmgt" {
		n, ok := strings.CutSuffix(num, string(unit))
		if f, err := strconv.ParseFloat(strings.TrimSpace(n), 64); ok && err == nil && f > 0 && f < 1e6 {
			return fmt.Sprintf(": write \"%v\"", Size(f*float64(sizeUnits[i].factor)))
		}
	}
	return ""
}

func splitAddr(a string) (host, port string, ok bool) {
	host, port, err := net.SplitHostPort(a)
	return host, port, err == nil
}

func isWildcard(host string) bool {
	if host == "" {
		return true
	}
	ip := net.ParseIP(host)
	return ip != nil && ip.IsUnspecified()
}
