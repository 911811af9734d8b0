package migration

import (
	"encoding/json"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/migration/importer"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// This file varies the source server's option file. If the import refuses an option, the test
// applies the remedy that the import's check recommends.

const forcedCharset = "loose-character-set-client-handshake=OFF"

// optionGroups holds settings that the option files of real installations have. A run takes at most
// one entry of each group. The prefix "loose-" marks an option that some releases lack.
var optionGroups = [][]string{
	{"default-time-zone=+08:00", "default-time-zone=-03:30"},
	{
		"character-set-server=latin1", "character-set-server=gbk", "character-set-server=utf8 collation-server=utf8_unicode_ci",
		"character-set-server=utf8mb4 collation-server=utf8mb4_bin", "character-set-server=latin1 " + forcedCharset,
	},
	{"sql-mode=", "sql-mode=NO_ENGINE_SUBSTITUTION", "sql-mode=TRADITIONAL"},
	{"transaction-isolation=READ-COMMITTED"},
	{"auto-increment-increment=2 auto-increment-offset=2", "innodb-autoinc-lock-mode=1"},
	{"explicit-defaults-for-timestamp=ON", "explicit-defaults-for-timestamp=OFF"},
	{"default-week-format=3", "div-precision-increment=6", "group-concat-max-len=4"},
	{"innodb-file-per-table=OFF", "innodb-default-row-format=compact", "innodb-strict-mode=OFF"},
	{"max-binlog-size=32K", "binlog-checksum=NONE", "sync-binlog=1"},
	{"binlog-rows-query-log-events=ON", "loose-binlog-transaction-compression=ON", "loose-binlog-row-metadata=FULL"},
	{"binlog-format=MIXED", "binlog-row-image=MINIMAL", "binlog-ignore-db=letters"},
	{"wait-timeout=120 net-write-timeout=10", "max-allowed-packet=256M", "loose-default-authentication-plugin=mysql_native_password"},
}

// blockingOptions maps a finding of 'import --check' to the source server's option that causes it.
// The remedy is to remove that option.
var blockingOptions = map[string]string{
	"binlog_format": "binlog-format=MIXED", "binlog_row_image": "binlog-row-image=MINIMAL", "binlog_filter": "binlog-ignore-db=letters",
}

func drawOptions(r *rand.Rand) (options []string) {
	for _, group := range optionGroups {
		option := group[r.IntN(len(group))]
		if r.IntN(4) == 0 {
			options = append(options, strings.Fields(option)...)
		}
	}
	if r.IntN(2) == 0 {
		options = append(options, "performance-schema=ON")
	}
	return options
}

// check runs 'phxsql import --check', and applies the recommended remedy for each finding that
// blocks the import. It repeats this until no such finding remains, and reports whether it applied
// any remedy.
func (m *migration) check() (remedied bool) {
	for round := 0; ; round++ {
		remedied = m.dropInvalidViews() || remedied
		out, err := m.to.Run(m.ctx, m.importArgs("--check", "-o", "json")...)
		var report importer.Report
		if _, text, _ := strings.Cut(out, "{"); json.NewDecoder(strings.NewReader("{"+text)).Decode(&report) != nil || round == 3 {
			m.t.Fatalf("the check fails: %v\n%s", err, out)
		}
		blockers := report.Blockers(slices.Concat(acceptedFindings, m.accepted))
		for _, f := range report.Findings {
			if slices.Contains(blockers, f.Name) || (f.Name == "options" && m.adoptOptions && !m.checked) {
				m.remedy(f)
			}
		}
		m.checked = true
		if len(blockers) == 0 {
			m.mustRun(out, err)
			break
		}
		remedied = true
	}
	for name, option := range blockingOptions {
		if slices.Contains(m.from.options, option) {
			m.t.Fatalf("the check does not report %s", name)
		}
	}
	return remedied
}

// shellWord matches a word of a printed command.
var shellWord = regexp.MustCompile(`(?:'[^']*'|[^ '])+`)

func (m *migration) remedy(f importer.Finding) {
	if f.Severity == importer.Blocker {
		m.remedies = append(m.remedies, "check:"+f.Name)
	}
	switch _, command, printed := strings.Cut(f.Do, "phxsql config set "); {
	case blockingOptions[f.Name] != "":
		m.from.options = slices.DeleteFunc(slices.Clone(m.from.options), func(o string) bool { return o == blockingOptions[f.Name] })
		m.restartSource()
	case f.Name == "generated_values":
		m.makeOrdinary(strings.Join(f.Objects, "\n"))
	case f.Name == "forced_character_set":
		m.accepted = append(m.accepted, f.Name)
	case printed && (f.Name == "time_zone" || f.Name == "options"):
		args := []string{"config", "set"}
		for _, word := range shellWord.FindAllString(command, -1) {
			args = append(args, strings.ReplaceAll(word, "'", ""))
		}
		m.mustRun(m.to.Run(m.ctx, args...))
	default:
		m.t.Fatalf("the check stops the import: %+v", f)
	}
}

// makeOrdinary converts stored generated columns on the source server into ordinary columns. It
// changes only the tables that are named in the given message.
func (m *migration) makeOrdinary(message string) {
	m.load.idle()
	columns, err := table.Strings(m.ctx, m.from.own, `SELECT table_schema, table_name, column_name,
		CONCAT(column_type, COALESCE(CONCAT(' COLLATE ', collation_name), '')) FROM information_schema.columns WHERE extra LIKE '%STORED GENERATED%'`)
	if err != nil {
		m.t.Fatal(err)
	}
	clauses := map[table.Name][]string{}
	for _, c := range columns {
		if name := (table.Name{Schema: c[0], Name: c[1]}); strings.Contains(message, name.String()) {
			clauses[name] = append(clauses[name], "MODIFY "+sqltext.Name(c[2])+" "+c[3]+" NULL")
		}
	}
	for name, list := range clauses {
		if m.load.execute(-1, steps("SET NAMES utf8mb4, sql_mode = 'ALLOW_INVALID_DATES'", "ALTER TABLE "+name.Quoted()+" "+strings.Join(list, ", "))) > 0 {
			m.t.Fatalf("the source server refuses the remedy for %v", name)
		}
	}
}
