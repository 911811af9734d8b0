package replicator

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/migration/acl"
	"github.com/phxsql/phxsql/internal/migration/importer"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/problem"
)

func TestEveryDifferenceMustBeAccepted(t *testing.T) {
	found := differingRows([]api.RowDifference{{Summary: "s.b: 1 row differs"}, {Summary: "s.a: 2 rows differ"}, {Summary: "s.b: 3 rows differ"}})
	for _, c := range []struct{ accept, want, remedy string }{
		{"", "refuse rows_differ", "--accept s.a,s.b'"},
		{"s.a", "refuse rows_differ", "--accept s.b'"},
		{"rows_differ s " + api.NotCompared, "refuse rows_differ", "--accept s.a,s.b'"},
		{"s.b s.a", "proceed rows_differ", ""},
	} {
		notices, err := rowsDiffer.judge(found, strings.Fields(c.accept))
		if got := verdictOf(notices, err); got != c.want || !strings.HasSuffix(hint.Of(err), c.remedy) {
			t.Errorf("--accept %s: %s (%s), want %s (%s)", c.accept, got, hint.Of(err), c.want, c.remedy)
		}
	}
}

func TestForcedCutoverReportsStaleTables(t *testing.T) {
	if notices := staleNotices(State{}); notices != nil {
		t.Error(notices)
	}
	notices := staleNotices(State{Stale: []table.Name{{Schema: "s", Name: "t"}}})
	if verdictOf(notices, nil) != "proceed rows_differ" || !strings.Contains(notices[0].Reason, "s.t") {
		t.Error(notices)
	}
}

func TestSkippedTablesPassOnlyIfComparedLaterOrAccepted(t *testing.T) {
	for _, c := range []struct {
		rows         int64
		permanent    bool
		accept, want string
	}{
		{maxFinalCompareRows, false, "", "proceed"},
		{maxFinalCompareRows, false, "s.t", "proceed tables_skipped"},
		{maxFinalCompareRows + 1, false, "", "refuse tables_skipped"},
		{1, true, "s.other", "refuse tables_skipped"},
		{1, true, "s.t", "proceed tables_skipped"},
	} {
		skipped := []importer.Skip{{Table: table.Name{Schema: "s", Name: "t"}, Rows: c.rows, Permanent: c.permanent}}
		if got := verdictOf(judgeSkipped(skipped, strings.Fields(c.accept))); got != c.want {
			t.Errorf("%+v: %s", c, got)
		}
	}
}

func TestDifferingDefinitionsAreRefusedByObject(t *testing.T) {
	db := definition{"database", "s", "", ""}
	tbl := definition{"table", "s", "t", ""}
	column := definition{"column", "s", "t", "c"}
	routine := definition{"procedure", "s", "", "p"}
	setOf := func(list []definition) map[definition]bool {
		all := map[definition]bool{}
		for _, d := range list {
			all[d] = true
		}
		return all
	}
	for _, c := range []struct {
		source, cluster []definition
		accept, reason  string // both are empty if the cut-over proceeds
	}{
		{[]definition{db, tbl, column}, []definition{db, tbl, column}, "", ""},
		{[]definition{db}, []definition{db, tbl, column, routine}, "", ""},
		{[]definition{db}, nil, "s", "database s is missing"},
		{[]definition{routine}, nil, "s.p", "procedure s.p is missing"},
		{[]definition{tbl, column}, nil, "s.t", "table s.t is missing"},
		{[]definition{tbl, column}, []definition{tbl}, "s.t", "column s.t.c is missing"},
		{[]definition{tbl}, []definition{tbl, column}, "s.t", "column s.t.c is not on the source"},
	} {
		differ := differingDefinitions(setOf(c.source), setOf(c.cluster))
		notices, err := judgeDefinitions(differ, nil, nil)
		if c.accept == "" {
			if got := verdictOf(notices, err); got != "proceed" {
				t.Errorf("%+v: %s", c, got)
			}
			continue
		}
		if err == nil || err.Error() != definitionsDiffer.what+": "+c.reason || !strings.HasSuffix(hint.Of(err), "--accept "+c.accept+"'") {
			t.Errorf("%+v: %v (%s)", c, err, hint.Of(err))
		}
		if got := verdictOf(judgeDefinitions(differ, nil, []string{c.accept})); got != "proceed definitions_differ" {
			t.Errorf("%+v, accepted: %s", c, got)
		}
	}
}

func TestUnreadDefinitionsNeedTheirOwnAcceptance(t *testing.T) {
	differ := []mismatch{{"s.t", "table s.t is missing"}}
	for _, c := range []struct {
		err          error
		accept, want string
	}{
		{context.DeadlineExceeded, "s.t", "refuse definitions_unread"},
		{context.DeadlineExceeded, problem.DefinitionsUnread, "proceed definitions_unread"},
		{nil, problem.DefinitionsUnread, "refuse definitions_differ"},
	} {
		if got := verdictOf(judgeDefinitions(differ, c.err, []string{c.accept})); got != c.want {
			t.Errorf("%+v: %s", c, got)
		}
	}
}

// DDL that runs between the readings of the two servers causes a difference in one round only.
func TestOnlyRecurringDifferencesOfDefinitionsCount(t *testing.T) {
	lasting := mismatch{"s.b", "b"}
	if got := recurring([]mismatch{{"s.a", "a"}, lasting}, []mismatch{lasting, {"s.c", "c"}}); !slices.Equal(got, []mismatch{lasting}) {
		t.Error(got)
	}
}

func TestOnlyNewDifferencesOfSettingsAreReported(t *testing.T) {
	const zone = importer.TimeZoneSetting
	for _, c := range []struct {
		name, before, source, cluster string // an empty value is absent
		accept, want                  string
	}{
		{"sql_mode", "a", "a", "b", "", "proceed"},
		{"sql_mode", "a", "b", "b", "", "proceed"},
		{"sql_mode", "a", "b", "a", "", "proceed settings_changed"},
		{"sql_mode", "", "b", "a", "", "proceed"},
		{"sql_mode", "a", "b", "", "", "proceed"},
		{zone, "a", "a", "b", "", "proceed"},
		{zone, "a", "b", "a", "settings_changed", "refuse time_zone"},
		{zone, "a", "b", "a", zone, "proceed settings_changed"},
	} {
		with := func(value string) map[string]string {
			if value == "" {
				return nil
			}
			return map[string]string{c.name: value}
		}
		changed := changedSettings(settingSums(with(c.before)), with(c.source), with(c.cluster))
		if got := verdictOf(judgeSettings(changed, strings.Fields(c.accept))); got != c.want {
			t.Errorf("%+v: %s", c, got)
		}
	}
}

func TestDecisiveOptionsPreventCutOver(t *testing.T) {
	for _, c := range []struct{ name, source, cluster, accept, want string }{
		{"sql_mode", "a", "a", "", "proceed"},
		{"sql_mode", "", "a", "", "refuse options"},
		{"sql_mode", "", "a", "options", "proceed"},
		{"unique_checks", "off", "on", "", "refuse options"},
		{"wait_timeout", "1", "2", "", "proceed"},
		{"init_connect", "", "set names latin1", "", "proceed"},
		{importer.TimeZoneSetting, "a", "b", "", "proceed"},
	} {
		err := judgeOptions(map[string]string{c.name: c.source}, map[string]string{c.name: c.cluster}, strings.Fields(c.accept))
		if got := verdictOf(nil, err); got != c.want {
			t.Errorf("%+v: %s", c, got)
		}
	}
}

func TestUnloggedChangesAreComparedRefusedOrReported(t *testing.T) {
	tables := []table.Name{{Schema: "s", Name: "small"}, {Schema: "s", Name: "large"}}
	for name, c := range map[string]struct {
		suspects     suspectTables
		accept, want string
	}{
		"none":      {want: "proceed"},
		"few rows":  {suspects: suspectTables{required: tables, rows: fewRows}, want: "proceed"},
		"many rows": {suspects: suspectTables{required: tables, rows: fewRows + 1}, want: "refuse unlogged_writes"},
		"unchecked": {suspects: suspectTables{unchecked: tables}, want: "refuse unlogged_unchecked"},
		"waived":    {suspects: suspectTables{unchecked: tables}, accept: problem.UnloggedUnchecked, want: "proceed unlogged_unchecked"},
		"accepted":  {accept: problem.UnloggedWrites, want: "proceed unlogged_writes"},
	} {
		err, unchecked := c.suspects.refusal(), c.suspects.uncheckedRefusal(strings.Fields(c.accept))
		if got := verdictOf(c.suspects.notices(strings.Fields(c.accept)), cmp.Or(err, unchecked)); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
		if err != nil && (!strings.HasSuffix(err.Error(), "s.large, s.small") || !strings.HasSuffix(hint.Of(err), "--accept unlogged_writes'")) {
			t.Errorf("%s: %v (%s)", name, err, hint.Of(err))
		}
	}
}

func TestLockedAccountsPreventCutoverUnlessAccepted(t *testing.T) {
	findings := []acl.Finding{{Name: problem.PasswordNeeded, Blocks: true}, {Name: problem.AccountsDiffer, Blocks: true}, {Name: "root"}}
	for accept, refused := range map[string]bool{
		"":                     true,
		problem.PasswordNeeded: true,
		AcceptLockedAccounts:   false,
		problem.PasswordNeeded + " " + problem.AccountsDiffer: false,
	} {
		if reason, _ := lockedOut(findings, strings.Fields(accept)); (reason != "") != refused {
			t.Errorf("--accept %s: %q", accept, reason)
		}
	}
}
