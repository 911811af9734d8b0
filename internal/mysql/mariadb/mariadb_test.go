package mariadb

import (
	"slices"
	"strings"
	"testing"
)

func kinds(changes []Change) (all []Kind) {
	for _, c := range changes {
		all = append(all, c.Kind)
	}
	return all
}

func TestTableElementsAreTranslated(t *testing.T) {
	for _, c := range []struct {
		from, to string // an empty translation stands for the same text
		kinds    []Kind
	}{
		{"`a` int(11) DEFAULT -1 COMMENT 'DEFAULT uuid() COLLATE utf8mb4_nopad_bin'", "", nil},
		{"`uuid` bit(3) DEFAULT b'101'", "", nil},
		{"`a` timestamp(3) NULL DEFAULT current_timestamp(3) ON UPDATE current_timestamp(3)", "", nil},
		{"`a` text DEFAULT NULL", "", nil},
		{"`a` text DEFAULT 'plain' COMMENT 'c'", "`a` text DEFAULT ('plain') COMMENT 'c'", nil},
		{"`a` text DEFAULT 'a\\'é'", "`a` text DEFAULT (_utf8mb4 x'6127c3a9')", nil},
		{"`a` blob DEFAULT '\xff\\0'", "`a` blob DEFAULT (x'ff00')", nil},
		{"`a` date DEFAULT current_timestamp()", "`a` date DEFAULT (current_timestamp())", []Kind{Expression}},
		{"`a` int(11) DEFAULT (1 + 2) CHECK (`a` > 0)", "", []Kind{Expression, Expression}},
		{"`a` int(11) GENERATED ALWAYS AS (`b` * 2) STORED", "", []Kind{Expression}},
		{"`a` uuid DEFAULT uuid()", "`a` char(36) CHARACTER SET ascii COLLATE ascii_general_ci DEFAULT (uuid())", []Kind{DataType, Expression}},
		{"`a` point NOT NULL", "", []Kind{DataType}},
		{"`a` longtext DEFAULT NULL CHECK (json_valid(`a`))", "", []Kind{JSONText}},
		{"`a` varchar(9) /*M!100301 COMPRESSED*/ NOT NULL", "`a` varchar(9) NOT NULL", []Kind{Attribute}},
		{"`a` blob /*!100301 COMPRESSED*/", "`a` blob", []Kind{Attribute}},
		{"`a` char(1) COLLATE utf8mb4_nopad_bin", "`a` char(1) COLLATE utf8mb4_0900_bin", []Kind{Collation}},
		{"`a` int(11) DEFAULT 1 WITHOUT SYSTEM VERSIONING", "`a` int(11) DEFAULT 1", []Kind{Versioning}},
		{"KEY `k` (`a`) IGNORED", "KEY `k` (`a`) INVISIBLE", nil},
		{"CONSTRAINT `CONSTRAINT_2` CHECK (`a` > 0)", " CHECK (`a` > 0)", []Kind{Expression, Attribute}},
		{"CONSTRAINT `positive` CHECK (`a` > 0)", "", []Kind{Expression}},
		{"PERIOD FOR `p` (`a`, `b`)", "", nil},
	} {
		const head, tail = "CREATE TABLE `t` (`id` int,", ") ENGINE=InnoDB"
		if c.to == "" {
			c.to = c.from
		}
		if got, changes := Table(head + c.from + tail); got != head+c.to+tail || !slices.Equal(kinds(changes), c.kinds) {
			t.Errorf("%s: got %s, %v; want %s, %v", c.from, got, changes, c.to, c.kinds)
		}
	}
}

func TestTableOptionsAreTranslated(t *testing.T) {
	got, changes := Table("CREATE TABLE `t` (`a` int) COLLATE=utf8mb4_uca1400_as_cs `ENCRYPTED`='YES' `PAGE_COMPRESSED`=1 WITH SYSTEM VERSIONING")
	if got != "CREATE TABLE `t` (`a` int) COLLATE=utf8mb4_0900_as_cs" || !slices.Equal(kinds(changes), []Kind{Collation, Versioning, Encryption, Attribute}) {
		t.Errorf("got %s, %v", got, changes)
	}
}

// A dump has no check that could ask for acceptance, so MySQL must refuse the table.
func TestDumpKeepsSystemVersioning(t *testing.T) {
	for _, column := range []string{"`a` int", "`a` uuid"} {
		if got, _ := DumpedTable("CREATE TABLE `t` (" + column + ") WITH SYSTEM VERSIONING"); !strings.HasSuffix(got, " WITH SYSTEM VERSIONING") {
			t.Error(got)
		}
	}
}

func TestMariaDBCollationsMapToClosestMySQLCollation(t *testing.T) {
	for _, name := range []string{"", "binary", "latin1_swedish_ci", "latin2_croatian_ci", "utf8mb4_general_ci", "utf8mb4_unicode_520_ci"} {
		if got, same := ClosestCollation(name); got != name || !same {
			t.Errorf("%s: got %s, %v", name, got, same)
		}
	}
	for name, want := range map[string]string{
		"uca1400_ai_ci": "utf8mb4_0900_ai_ci", "utf8mb4_uca1400_german2_nopad_as_ci": "utf8mb4_0900_as_ci", "utf8mb4_general_nopad_ci": "utf8mb4_0900_ai_ci",
		"utf8mb3_uca1400_ai_ci": "utf8mb3_unicode_520_ci", "utf16_uca1400_as_cs": "utf16_bin", "latin1_swedish_nopad_ci": "latin1_swedish_ci",
		"utf8mb4_croatian_ci": "utf8mb4_croatian_ci", "utf8mb4_0900_ai_ci": "utf8mb4_0900_ai_ci",
	} {
		if got, same := ClosestCollation(name); got != want || same {
			t.Errorf("%s: got %s, %v; want %s", name, got, same, want)
		}
	}
}

// A translated program either keeps its meaning, or is reported as using a MariaDB-only feature.
func TestStoredProgramTranslation(t *testing.T) {
	for _, c := range []struct{ body, mode, wantMode, feature string }{
		{"RETURN shop.nvl(1)", "STRICT_TRANS_TABLES,NO_AUTO_CREATE_USER", "STRICT_TRANS_TABLES,TIME_TRUNCATE_FRACTIONAL", ""},
		{"RETURN NVL(1, 2)", "ANSI_QUOTES,ANSI,TIME_ROUND_FRACTIONAL", "ANSI_QUOTES", "NVL()"},
		{"RETURN 'a' RLIKE 'b'", "", "TIME_TRUNCATE_FRACTIONAL", "PCRE"},
		{"RETURN 1", "ORACLE", "ORACLE,SIMULTANEOUS_ASSIGNMENT", "sql_mode ORACLE"},
	} {
		p, changes := Program{Text: "CREATE FUNCTION trunc() RETURNS INT " + c.body, SQLMode: c.mode}.Translate()
		last := changes[len(changes)-1]
		if p.SQLMode != c.wantMode || (last.Kind == Feature) != (c.feature != "") || !strings.Contains(last.Detail, c.feature) {
			t.Errorf("%s in mode %s: got mode %s, %v", c.body, c.mode, p.SQLMode, changes)
		}
	}
}

func TestCollationsKeepTheirLanguage(t *testing.T) {
	for _, c := range []struct {
		name, want string
		lossless   bool
	}{
		{"utf8mb4_uca1400_swedish_ai_ci", "utf8mb4_sv_0900_ai_ci", true},
		{"uca1400_german2_nopad_as_cs", "utf8mb4_de_pb_0900_as_cs", true},
		{"utf8mb4_uca1400_ai_ci", "utf8mb4_0900_ai_ci", true},
		{"utf8mb3_uca1400_ai_ci", "utf8mb3_unicode_520_ci", true},
		{"utf8mb4_uca1400_swedish_as_ci", "utf8mb4_0900_as_ci", false},
		{"utf8mb4_uca1400_ai_cs", "utf8mb4_0900_as_cs", false},
		{"utf8mb4_uca1400_persian_ai_ci", "utf8mb4_persian_ci", false},
		{"utf8mb3_uca1400_polish_ai_ci", "utf8mb3_polish_ci", false},
		{"utf8mb4_general_nopad_ci", "utf8mb4_0900_ai_ci", false},
	} {
		got, changes := Schema("COLLATE " + c.name)
		if got != "COLLATE "+c.want || changes[0].Lossless != c.lossless {
			t.Errorf("%s: got %s, %v", c.name, got, changes)
		}
	}
}
