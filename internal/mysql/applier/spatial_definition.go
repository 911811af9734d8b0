package applier

import (
	"encoding/json"
	"strings"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// UnhiddenWarning is the warning that SHOW CREATE TABLE returns if Unhidden has changed its result.
const UnhiddenWarning = "phxsql: an index that this node has hidden while it applies changes is shown as visible"

// Unhidden edits the output of SHOW CREATE TABLE, so that a dump of a follower has the same table
// definition as the master. It shows the indexes that SpatialIndexes has hidden as visible, and
// removes the list of these indexes from SECONDARY_ENGINE_ATTRIBUTE. Any other text is returned
// unchanged.
func Unhidden(create string) string {
	const option, optionEnd = " /*!80021 SECONDARY_ENGINE_ATTRIBUTE='", "' */"
	head, rest, found := strings.Cut(create, option)
	if !found || !strings.HasPrefix(create, "CREATE TABLE ") {
		return create
	}
	attribute, tail, found := strings.Cut(rest, "}"+optionEnd)
	record, valid := parseShownRecord(attribute + "}")
	found = found && valid
	for _, index := range record.Indexes {
		if found {
			head, found = withVisibleIndex(head, index)
		}
	}
	if !found {
		return create // keep the record, so that a cluster that loads this definition can restore the indexes
	}
	if record.Original != "" {
		head += option + record.Original + optionEnd
	}
	return head + tail
}

// parseShownRecord reads the list of hidden indexes from a SECONDARY_ENGINE_ATTRIBUTE as SHOW
// CREATE TABLE prints it. Only some releases of MySQL escape the attribute's text. If the input is
// escaped, the field Original of the result is escaped too.
func parseShownRecord(shown string) (record hiddenRecord, ok bool) {
	escape, unescape := strings.NewReplacer(`\`, `\\`, "'", "''"), strings.NewReplacer(`\\`, `\`, "''", "'")
	if plain := unescape.Replace(shown); escape.Replace(plain) == shown && json.Unmarshal([]byte(plain), &record) == nil {
		record.Original = escape.Replace(record.Original)
	} else if json.Unmarshal([]byte(shown), &record) != nil {
		return hiddenRecord{}, false
	}
	return record, len(record.Indexes) > 0
}

// withVisibleIndex removes INVISIBLE from an index in the output of SHOW CREATE TABLE. It reports
// whether it has found the index.
func withVisibleIndex(create, index string) (string, bool) {
	const invisible = " /*!80000 INVISIBLE */"
	for _, name := range []string{sqltext.Name(index), `"` + strings.ReplaceAll(index, `"`, `""`) + `"`, index} {
		for _, kind := range []string{"SPATIAL KEY ", "KEY ", "UNIQUE KEY "} {
			start := "\n  " + kind + name + " ("
			head, rest, found := strings.Cut(create, start)
			if !found {
				continue
			}
			line, _, _ := strings.Cut(rest, "\n")
			if at := strings.LastIndex(line, invisible); at >= 0 {
				rest = rest[:at] + rest[at+len(invisible):]
			}
			return head + start + rest, true
		}
	}
	return create, false
}
