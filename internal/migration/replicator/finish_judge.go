package replicator

import (
	"maps"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/remedy"
	"github.com/phxsql/phxsql/internal/migration/importer"
	"github.com/phxsql/phxsql/internal/platform/display"
	"github.com/phxsql/phxsql/internal/platform/problem"
)

// This file decides which differences between the source and the cluster prevent a cut-over, and
// what --accept changes. See also mismatchKind.judge, suspect and differingDefinitions.

// staleNotices returns the notices of a forced cut-over about the tables that wait to be copied
// again.
func staleNotices(st State) []api.Problem {
	notices, _ := rowsDiffer.judge(staleRows(st), namesOf(st.Stale)) // cannot fail, because all stale tables are passed as accepted
	return notices
}

// judgeSkipped refuses the cut-over if the comparison has skipped a table that the operator has not
// accepted, and that cannot be compared after writes have stopped.
func judgeSkipped(skipped []importer.Skip, accept []string) ([]api.Problem, error) {
	left := slices.DeleteFunc(slices.Clone(skipped), func(s importer.Skip) bool {
		return deferrable(s) && !slices.Contains(accept, s.Table.String())
	})
	return tablesSkipped.judge(skippedRows(left), accept)
}

// recurring returns the mismatches that a later comparison has found again. The later list must be
// sorted with compareMismatches.
func recurring(earlier, later []mismatch) []mismatch {
	return slices.DeleteFunc(slices.Clone(earlier), func(m mismatch) bool {
		_, found := slices.BinarySearchFunc(later, m, compareMismatches)
		return !found
	})
}

// judgeDefinitions refuses the cut-over if definitions differ, or if an error has prevented their
// comparison, unless the operator has accepted that.
func judgeDefinitions(differ []mismatch, err error, accept []string) ([]api.Problem, error) {
	if err == nil {
		return definitionsDiffer.judge(differ, accept)
	}
	reason := "definitions were not compared with the source: " + err.Error()
	if slices.Contains(accept, problem.DefinitionsUnread) {
		return []api.Problem{{Name: problem.DefinitionsUnread, Reason: reason, Hint: "compare them with mysqldump --no-data"}}, nil
	}
	return nil, api.Refused(problem.DefinitionsUnread, reason,
		"repeat the command, or cut over anyway: 'phxsql import finish --accept "+problem.DefinitionsUnread+"'").Because(err)
}

// changedSettings returns the sorted names of the settings that have changed on the source since
// their checksums were recorded, and that now differ from the cluster's.
func changedSettings(recorded map[string]uint32, source, cluster map[string]string) (changed []string) {
	for name, sum := range settingSums(source) {
		before, wasRecorded := recorded[name]
		value, known := cluster[name]
		if wasRecorded && known && sum != before && value != source[name] {
			changed = append(changed, name)
		}
	}
	slices.Sort(changed)
	return changed
}

// judgeOptions refuses the cut-over if a decisive setting differs, unless the operator has accepted
// that.
func judgeOptions(source, cluster map[string]string, accept []string) error {
	var differ []string
	for _, name := range slices.Sorted(maps.Keys(source)) {
		if ours, known := cluster[name]; known && ours != source[name] && importer.IsDecisive(name, source[name]) {
			differ = append(differ, name)
		}
	}
	if len(differ) == 0 || slices.Contains(accept, importer.AcceptOptions) {
		return nil
	}
	return api.Refused(importer.AcceptOptions, "options that affect results or access differ between the source and the cluster: "+strings.Join(differ, ", "),
		"set the source's values with 'phxsql config set mysqld.NAME VALUE'; or cut over anyway: 'phxsql import finish --accept "+importer.AcceptOptions+"'")
}

// judgeSettings returns a notice that lists the changed settings. If the time zone is among them,
// it refuses the cut-over, unless the operator has accepted that difference.
func judgeSettings(changed, accept []string) ([]api.Problem, error) {
	const zone = importer.TimeZoneSetting
	switch {
	case len(changed) == 0:
		return nil, nil
	case slices.Contains(changed, zone) && !slices.Contains(accept, zone):
		return nil, api.Refused(zone,
			"the source's time zone has changed during the import, so NOW() and TIMESTAMP columns would show different times in the cluster",
			"phxsql config set mysqld.default_time_zone=ZONE; or cut over anyway: 'phxsql import finish --accept "+zone+"'")
	}
	return []api.Problem{notice(problem.SettingsChanged, "settings that have changed on the source during the import, and differ in the cluster", changed,
		remedy.Of(problem.SettingsChanged, remedy.English))}, nil
}

// refusal returns an error if the tables that must be compared again are too large to compare while
// writes are stopped. The error names the largest tables first.
func (s suspectTables) refusal() error {
	if s.rows <= fewRows {
		return nil
	}
	names := namesOf(s.required)
	slices.Reverse(names)
	return api.Refused(problem.UnloggedWrites, "rows may have changed since they were compared, because "+s.cause+": "+display.List(names, maxNamed),
		"end the sessions that turn off sql_log_bin and repeat the command, which compares all rows again; "+
			"or cut over anyway: 'phxsql import finish --accept "+problem.UnloggedWrites+"'")
}

// uncheckedRefusal returns an error if unlogged changes can neither be ruled out nor be looked for
// while writes are stopped, unless the operator has accepted that.
func (s suspectTables) uncheckedRefusal(accept []string) error {
	if len(s.unchecked) == 0 || slices.Contains(accept, problem.UnloggedUnchecked) {
		return nil
	}
	return api.Refused(problem.UnloggedUnchecked, s.uncheckedNotice().Reason,
		"stop the writes to these tables until a new comparison has ended; or, if no session turns off sql_log_bin, "+
			"cut over anyway: 'phxsql import finish --accept "+problem.UnloggedUnchecked+"'")
}

func (s suspectTables) uncheckedNotice() api.Problem {
	return notice(problem.UnloggedUnchecked, "the source's Performance Schema does not show whether sessions have turned off the binary log, "+
		"and these tables were in use since their comparison", namesOf(s.unchecked), remedy.Of(problem.UnloggedUnchecked, remedy.English))
}

// notices reports the tables for which the operator has accepted that unlogged changes are not ruled out.
func (s suspectTables) notices(accept []string) []api.Problem {
	verify := remedy.Of(problem.UnloggedUnchecked, remedy.English)
	switch {
	case slices.Contains(accept, problem.UnloggedWrites):
		return []api.Problem{notice(problem.UnloggedWrites, "unlogged changes since the comparison were not looked for", []string{"all tables"}, verify)}
	case len(s.unchecked) == 0:
		return nil
	}
	return []api.Problem{s.uncheckedNotice()}
}
