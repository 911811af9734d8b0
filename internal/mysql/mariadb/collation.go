package mariadb

import (
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/sqltext"
)

// ClosestCollation returns the MySQL collation that is closest to a MariaDB collation, and whether
// both compare strings in the same way. Two collations can differ although they have the same name.
func ClosestCollation(name string) (closest string, same bool) {
	if strings.HasPrefix(name, "uca1400_") { // the name may omit the character set
		name = "utf8mb4_" + name
	}
	charset, variant, _ := strings.Cut(name, "_")
	unicode14 := strings.Contains(variant, "1400_")
	switch {
	case charset == "utf8mb4" && variant == "nopad_bin":
		return "utf8mb4_0900_bin", false
	case charset == "utf8mb4" && unicode14 && strings.HasSuffix(variant, "_cs"):
		return "utf8mb4_0900_as_cs", false
	case charset == "utf8mb4" && unicode14 && strings.HasSuffix(variant, "_as_ci"):
		return "utf8mb4_0900_as_ci", false
	case charset == "utf8mb4" && (unicode14 || strings.Contains(variant, "nopad")):
		return "utf8mb4_0900_ai_ci", false
	case unicode14 && !strings.HasSuffix(variant, "_ai_ci"):
		return charset + "_bin", false
	case unicode14, variant == "myanmar_ci", variant == "thai_520_w2":
		return charset + "_unicode_520_ci", false
	case strings.Contains(variant, "nopad"):
		return strings.Replace(name, "_nopad", "", 1), false
	case variant == "croatian_mysql561_ci":
		return charset + "_croatian_ci", false
	case variant == "croatian_ci":
		return name, !strings.HasPrefix(charset, "utf") && charset != "ucs2"
	}
	return name, !strings.Contains(variant, "0900_") // in MariaDB, these are aliases of Unicode 14 collations
}

// collation translates the name of a collation.
func (c *changes) collation(name string) string {
	closest, same := ClosestCollation(name)
	if !same {
		c.add(Collation, name+" becomes MySQL's "+closest)
	}
	return closest
}

// collations translates all COLLATE clauses of a statement.
func (c *changes) collations(text string, mode sqltext.Mode) string {
	s, e := sqltext.Tokenize(text, mode), sqltext.Editor{Text: text}
	for i := range s {
		if name := s.Skip(i+1, "="); s.Match(i, "collate") && name < len(s) {
			if closest := c.collation(s[name].Lower()); closest != s[name].Lower() {
				e.Replace(s[name:name+1], closest)
			}
		}
	}
	return e.String()
}

// Schema translates a CREATE DATABASE statement.
func Schema(create string) (string, []Change) {
	var c changes
	create = c.collations(create, sqltext.Mode{})
	return create, c
}
