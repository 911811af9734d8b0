package rewrite

import (
	"slices"
	"strings"
)

var systemLeftOut = warning("the schema mysql is not loaded, accounts move with mysqldump --users")

// definition rewrites a statement of a dump that makes or removes something.
func (s *Session) definition(one statement) []edit {
	switch {
	case one.is(0, "create", "drop", "alter") && one.is(1, "database", "schema"):
		if slices.ContainsFunc(one.tokens, func(t token) bool { return t.kind <= ident && t.text == systemSchema }) {
			return one.whole(systemLeftOut)
		}
	case s.system && one.is(0, "create", "drop", "alter", "insert", "replace", "truncate", "lock", "delete", "update"):
		return systemTable(one)
	}
	return append(tableOptions(one), s.collations(one)...)
}

// systemTable leaves out what a dump of all schemas does to the server's own tables.
// Accounts are no tables, and a name with a schema may be elsewhere.
func systemTable(one statement) []edit {
	if one.is(1, "user", "role", "server") {
		return nil
	}
	for i, t := range one.tokens {
		if t.is("(", "values", "select") {
			break
		}
		if t.kind == ident && one.is(i+1, ".") && t.text != systemSchema {
			return nil
		}
	}
	return one.whole(systemLeftOut)
}

// otherEngines are those whose changes no restart takes back, and those of MariaDB. What
// they are wanted for, InnoDB does, too. Those that are not here, such as BLACKHOLE, keep
// the server's refusal.
var otherEngines = []string{"myisam", "memory", "heap", "archive", "csv", "aria", "xtradb", "rocksdb", "tokudb"}

// otherFormats are formats of rows that InnoDB does not have.
var otherFormats = []string{"fixed", "page", "tokudb_zlib", "tokudb_quicklz", "tokudb_lzma"}

// otherOptions are options of tables that only MariaDB has.
var otherOptions = []string{"page_checksum", "transactional", "page_compressed", "page_compression_level", "encrypted", "encryption_key_id"}

// tableOptions makes a table an InnoDB table, also one that a routine makes.
func tableOptions(one statement) []edit {
	var edits []edit
	depth, body := 0, one.hasBody()
	for i, t := range one.tokens {
		switch {
		case t.is("("):
			depth++
		case t.is(")"):
			depth--
		}
		value := i + 1
		if one.is(value, "=") {
			value++
		}
		if t.kind != word || depth > 0 || value == len(one.tokens) {
			continue
		}
		switch v := one.tokens[value]; {
		case v.kind == str && body: // a comparison
		case t.is("engine") && slices.Contains(otherEngines, strings.ToLower(v.text)):
			edits = append(edits, edit{v.from, v.to, "InnoDB"})
		case t.is("row_format") && v.is(otherFormats...):
			edits = append(edits, edit{v.from, v.to, "DYNAMIC"})
		case t.is(otherOptions...) && value == i+2:
			edits = append(edits, edit{t.from, v.to, ""})
		}
	}
	return edits
}

// uca1400 is how the collations of newer MariaDB servers are named. Theirs are made of
// version 14 of Unicode's table, and the nearest here of version 9.
const uca1400 = "_uca1400_"

// collations replaces those that only MariaDB has, in a dump.
func (s *Session) collations(one statement) []edit {
	if !s.dump {
		return nil
	}
	var edits []edit
	for _, t := range one.tokens {
		name := strings.ToLower(t.text)
		set, rest, ok := strings.Cut(name, uca1400)
		if !ok || t.kind == str && !isCollation(name) {
			continue
		}
		with := "utf8mb4_0900_" + strings.TrimPrefix(rest, "nopad_")
		if set != "utf8mb4" {
			with = "utf8mb3_unicode_ci"
		}
		if t.kind == str {
			with = "'" + with + "'"
		}
		edits = append(edits, edit{t.from, t.to, with})
	}
	return edits
}

func isCollation(name string) bool {
	return !strings.ContainsFunc(name, func(r rune) bool { return r != '_' && (r < '0' || r > '9') && (r < 'a' || r > 'z') })
}
