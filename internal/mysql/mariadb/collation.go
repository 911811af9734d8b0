package mariadb

import (
	"strings"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// ClosestCollation returns the MySQL collation that is closest to a MariaDB collation, and whether
// both compare strings in the same way. Two collations can differ although they have the same name.
func ClosestCollation(name string) (closest string, same bool) {
	if strings.HasPrefix(name, "uca1400_") { // the name may omit the character set
		name = "utf8mb4_" + name
	}
	charset, variant, _ := strings.Cut(name, "_")
	unicode14 := strings.Contains(variant, "1400_")
	if closest := forLanguage(charset, variant); closest != "" {
		return closest, false
	}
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

// locales maps the languages of MariaDB's uca1400 collations to the locale codes of MySQL's 0900
// collations. The code is empty if MySQL has only an older collation for the language.
var locales = map[string]string{
	"croatian": "hr", "czech": "cs", "danish": "da", "esperanto": "eo", "estonian": "et", "german2": "de_pb", "hungarian": "hu",
	"icelandic": "is", "latvian": "lv", "lithuanian": "lt", "persian": "", "polish": "pl", "roman": "la", "romanian": "ro", "sinhala": "",
	"slovak": "sk", "slovenian": "sl", "spanish": "es", "spanish2": "es_trad", "swedish": "sv", "turkish": "tr", "vietnamese": "vi",
}

// forLanguage returns MySQL's collation for the language of a uca1400 collation. It returns "" if
// there is none that keeps all values distinct which the original tells apart by accent or case.
func forLanguage(charset, variant string) string {
	rest, unicode14 := strings.CutPrefix(variant, "uca1400_")
	language, _, _ := strings.Cut(rest, "_")
	locale, known := locales[language]
	modern := charset == "utf8mb4" && locale != ""
	switch {
	case !unicode14 || !known:
	case modern && strings.HasSuffix(variant, "_cs"):
		return "utf8mb4_" + locale + "_0900_as_cs"
	case modern && strings.HasSuffix(variant, "_ai_ci"):
		return "utf8mb4_" + locale + "_0900_ai_ci"
	case strings.HasSuffix(variant, "_ai_ci"):
		return charset + "_" + language + "_ci"
	}
	return ""
}

// hasCounterpart reports whether a uca1400 collation is replaced with the one of the same language
// and sensitivity for an earlier version of Unicode.
func hasCounterpart(name, closest string) bool {
	_, variant, unicode14 := strings.Cut(name, "uca1400_")
	language, _, _ := strings.Cut(variant, "_")
	sensitivity := variant[max(len(variant)-len("ai_ci"), 0):]
	switch locale, tailored := locales[language]; {
	case !unicode14:
		return false
	case tailored:
		return closest == "utf8mb4_"+locale+"_0900_"+sensitivity
	}
	return closest == "utf8mb4_0900_"+sensitivity || (variant == "ai_ci" && strings.HasSuffix(closest, "_unicode_520_ci"))
}

// collation translates the name of a collation.
func (c *changes) collation(name string) string {
	closest, same := ClosestCollation(name)
	if !same {
		c.addChange(Change{Kind: Collation, Detail: name + " becomes MySQL's " + closest, Lossless: hasCounterpart(name, closest)})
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
