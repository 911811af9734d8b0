package zoneinfo

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"time"
)

// fileHorizon is the year up to which a generated zone file lists transitions. MySQL converts times
// until January 3001.
const fileHorizon = 3002

// posixRule matches the beginning of a TZ value that needs no zone file, such as CET-1CEST.
var posixRule = regexp.MustCompile(`^(<[^>]+>|[A-Za-z]{3,})[+-]?\d`)

// Available reports whether a child process can use the time zone, if necessary with a zone file
// that Supply generates. For a zone that is not available, the child's C library would silently use
// UTC.
func Available(name string) bool {
	return onMachine(name) || Known(name) || posixRule.MatchString(name)
}

// Supply returns the value of TZ that selects a time zone in a child process. If the machine lacks the
// zone's file, Supply generates one at the given path from the built-in database.
func Supply(name, path string) (tz string, err error) {
	if onMachine(name) || !Known(name) {
		return name, nil
	}
	loc, err := time.LoadLocation(name)
	if err == nil {
		path, err = filepath.Abs(path)
	}
	if err == nil {
		err = os.WriteFile(path, encode(convert(loc, fileHorizon, math.MaxInt)), 0o600)
	}
	if err != nil {
		return "", fmt.Errorf("write the file of time zone %s: %w", name, err)
	}
	return ":" + path, nil
}

// onMachine reports whether the C library can use a time zone without a generated file. That is
// true if the machine has the zone's file, or if the name is "UTC" or empty.
func onMachine(name string) bool {
	if name == "UTC" || name == "" {
		return true
	}
	if !filepath.IsAbs(name) {
		name = filepath.Join(cmp.Or(os.Getenv("TZDIR"), systemDir), name)
	}
	_, err := os.Stat(name)
	return err == nil
}

// encode returns a zone as a TZif file of version 2 (RFC 8536). The file has no rule for the times after
// its last transition.
//
//	header | one type, one NUL (the unused block of version 1) |
//	header | times, 8 bytes each | their types, 1 byte each | types, 6 bytes each | abbreviations | \n\n
func encode(z Zone) []byte {
	var block, abbreviations []byte
	for _, t := range z.Transitions {
		block = binary.BigEndian.AppendUint64(block, uint64(t.At))
	}
	for _, t := range z.Transitions {
		block = append(block, byte(t.Type))
	}
	for _, t := range z.Types {
		var dst byte
		if t.DST {
			dst = 1
		}
		block = append(binary.BigEndian.AppendUint32(block, uint32(t.Offset)), dst, byte(len(abbreviations)))
		abbreviations = append(append(abbreviations, t.Abbreviation...), 0)
	}
	return slices.Concat(header(0, 1, 1), make([]byte, 7),
		header(len(z.Transitions), len(z.Types), len(abbreviations)), block, abbreviations, []byte("\n\n"))
}

// header returns a TZif header for a block without leap seconds and indicators.
func header(transitions, types, abbreviationBytes int) []byte {
	b := append([]byte("TZif2"), make([]byte, 15+3*4)...)
	for _, n := range []int{transitions, types, abbreviationBytes} {
		b = binary.BigEndian.AppendUint32(b, uint32(n))
	}
	return b
}
