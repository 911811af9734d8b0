package importer

import (
	"slices"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

func TestVersionsAreParsedAndOrdered(t *testing.T) {
	for text, want := range map[string]Version{
		"5.7.20-log": {5, 7, 20, false}, "8.0.36-28": {8, 0, 36, false}, "9.7.4-2": {9, 7, 4, false},
		"10.11.6-MariaDB-0+deb12u1": {10, 11, 6, true}, "5.5.5-10.4.32-MariaDB": {10, 4, 32, true},
	} {
		if got, err := ParseVersion(text); err != nil || got != want {
			t.Errorf("%s: %+v, %v", text, got, err)
		}
	}
	if _, err := ParseVersion("ready"); err == nil {
		t.Error("an invalid version was accepted")
	}
	if v := (Version{Major: 8, Minor: 0, Patch: 1}); v.Before(8, 0, 1) || !v.Before(8, 0, 2) || !v.Before(8, 2, 0) || v.Before(5, 9, 9) {
		t.Error("wrong version order")
	}
}

// Inserting and deleting rows does not change the checksum of a definition.
func TestDefinitionChecksumIgnoresAutoIncrement(t *testing.T) {
	table := func(text string) string {
		return checksum(Object{ID: catalog.ID{Kind: catalog.Table, Name: "t"}, Text: "CREATE TABLE `t` " + text})
	}
	if table("(\n `a` int\n) ENGINE=InnoDB AUTO_INCREMENT=7 DEFAULT CHARSET=latin1") !=
		table("(\n `a` int\n) ENGINE=InnoDB AUTO_INCREMENT=9 DEFAULT CHARSET=latin1") {
		t.Error("the AUTO_INCREMENT value changes the checksum")
	}
	if table("(\n `a` int\n)") == table("(\n `a` bigint\n)") {
		t.Error("the column type does not change the checksum")
	}
}

// An index is not deferred if the server requires it when the table is created. Such an index stays
// in the table's definition.
func TestDeferredIndexesAreRemovedFromCreateTable(t *testing.T) {
	const head, tail = "CREATE TABLE `t` (\n  `a` int NOT NULL AUTO_INCREMENT,\n  `b` int DEFAULT NULL COMMENT 'KEY',\n", "\n) ENGINE=InnoDB"
	for keys, want := range map[string]string{
		"  PRIMARY KEY (`a`),\n  UNIQUE KEY `u` (`b`),\n  KEY `x` (`b`,`a`),\n  KEY `y` (`b`) COMMENT 'b, c'": "" +
			"  PRIMARY KEY (`a`),\n  UNIQUE KEY `u` (`b`)|KEY `x` (`b`,`a`)|KEY `y` (`b`) COMMENT 'b, c'",
		"  PRIMARY KEY (`a`),\n  KEY `x` (`b`),\n  FULLTEXT KEY `f` (`c`)": "  PRIMARY KEY (`a`),\n  FULLTEXT KEY `f` (`c`)|KEY `x` (`b`)",
		"  PRIMARY KEY (`b`,`a`),\n  KEY `x` (`a`)":                        "  PRIMARY KEY (`b`,`a`),\n  KEY `x` (`a`)",
		"  PRIMARY KEY (`a`),\n  KEY `x\n)` (`b`) /*!80000 INVISIBLE */":   "  PRIMARY KEY (`a`)|KEY `x\n)` (`b`) /*!80000 INVISIBLE */",
		"  KEY `x` (`a`)": "  KEY `x` (`a`)",
		"  PRIMARY KEY (`a`),\n  KEY `x` (`b`),\n  CONSTRAINT `c` FOREIGN KEY (`b`) REFERENCES `p` (`a`)": "" +
			"  PRIMARY KEY (`a`),\n  KEY `x` (`b`),\n  CONSTRAINT `c` FOREIGN KEY (`b`) REFERENCES `p` (`a`)",
	} {
		rest, later := splitIndexes(head + keys + tail)
		kept, indexes, _ := strings.Cut(want, "|")
		if rest != head+kept+tail || strings.Join(later, "|") != indexes {
			t.Errorf("%s\nbecomes %s\nand %q", keys, rest, later)
		}
	}
}

func TestUnsupportedSyntaxIsDetected(t *testing.T) {
	for text, want := range map[string]string{
		"SELECT Password /* x */ ('a')": "Password", "SELECT 1 INTO\nOUTFILE 'f'": "INTO OUTFILE",
		"SELECT 'password(', app.decode(1), @sql_cache -- encrypt(": "",
		"INSERT INTO password (a) VALUES (1)":                       "", "BEGIN FOR i IN 1 .. 2 DO SELECT ENCODE(i, 'k'); END FOR; END": "ENCODE",
	} {
		if got := unsupportedSyntax(syntax.ParseWhole(text, sqltext.Mode{})); got != want {
			t.Errorf("%s: found %q, want %q", text, got, want)
		}
	}
}

func TestAllTablesOfProgramAreReferences(t *testing.T) {
	for body, want := range map[string]bool{
		"SELECT 1 FROM a, b":                   true,
		"SELECT 1 FROM (b JOIN a)":             true,
		"SELECT 1 FROM a STRAIGHT_JOIN b":      true,
		"UPDATE IGNORE b SET n = 1":            true,
		"BEGIN RAISE unknown; DELETE b; END":   true,
		"SELECT app.b, n INTO b, c FROM a app": false,
	} {
		o := Object{Kind: catalog.Procedure, Schema: "app", Name: "p", Text: "CREATE PROCEDURE p() " + body}
		if got := references(o); slices.Contains(got, table.Name{Schema: "app", Name: "b"}) != want {
			t.Errorf("%s refers to %v", body, got)
		}
	}
}
