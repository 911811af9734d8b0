package diagnose

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

var (
	// textAttr matches one attribute of a record in the log format "text".
	textAttr = regexp.MustCompile(`^([\w.]+)=("(?:[^"\\]|\\.)*"|[^" ]*)(?: |$)`)
	// goFrame matches a line of a Go stack trace up to the function's arguments, which can be data.
	goFrame = regexp.MustCompile(`^goroutine \d+ \[[\w ,.]+\]:$|^\t\S+\.(go|s):\d+|^(created by )?(github\.com/[\w/.-]+|main|runtime)\.[\w.(*)\[\]]+[( ]`)
)

// formatRecord writes a sanitized record of a node's log on one line.
func formatRecord(e telemetry.Event) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s %-5s %s", e.Time.UTC().Format("2006-01-02T15:04:05.000Z"), e.Level, e.Message)
	for _, a := range e.Attrs {
		fmt.Fprintf(&b, "  %s=%s", a.Key, a.Value)
	}
	return strings.ReplaceAll(b.String(), "\n", " ") + "\n"
}

// filterNodeLog filters the standard error of a node: its log in either format, and the stack trace of a
// panic.
func filterNodeLog(log string) string {
	var out strings.Builder
	for line := range strings.Lines(log) {
		line = strings.TrimRight(line, "\r\n")
		if e, ok := parseRecord(line); ok {
			sanitize(&e)
			out.WriteString(formatRecord(e))
		} else if frame := goFrame.FindString(line); frame != "" {
			out.WriteString(strings.TrimRight(frame, "( ") + "\n")
		} else {
			out.WriteString(filterText(line) + "\n")
		}
	}
	return out.String()
}

// parseRecord reads a line of a node's log, and reports whether it is a record.
func parseRecord(line string) (e telemetry.Event, ok bool) {
	for _, a := range append(textAttrs(line), jsonAttrs(line)...) {
		switch {
		case a.Key == "time" && e.Time.IsZero():
			e.Time, _ = time.Parse(time.RFC3339Nano, a.Value) // an invalid time is detected below
		case a.Key == "level" && e.Level == "":
			e.Level = strings.ToLower(a.Value)
		case a.Key == "msg" && e.Message == "":
			e.Message = a.Value
		default:
			e.Attrs = append(e.Attrs, a)
		}
	}
	return e, !e.Time.IsZero() && e.Level != "" && e.Message != ""
}

func textAttrs(line string) (attrs []telemetry.EventAttr) {
	for m := textAttr.FindStringSubmatch(line); m != nil; m = textAttr.FindStringSubmatch(line) {
		value, err := strconv.Unquote(m[2])
		if err != nil || !strings.HasPrefix(m[2], `"`) {
			value = m[2]
		}
		attrs = append(attrs, telemetry.EventAttr{Key: m[1], Value: value})
		line = line[len(m[0]):]
	}
	return attrs
}

func jsonAttrs(line string) (attrs []telemetry.EventAttr) {
	var fields map[string]any
	d := json.NewDecoder(strings.NewReader(line))
	d.UseNumber()
	if d.Decode(&fields) != nil {
		return nil
	}
	for _, key := range slices.Sorted(maps.Keys(fields)) {
		attrs = append(attrs, telemetry.EventAttr{Key: key, Value: fmt.Sprint(fields[key])})
	}
	return attrs
}
