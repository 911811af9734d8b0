package sqlfile

import (
	"fmt"
	"strings"
	"testing"

	"github.com/go-sql-driver/mysql"
)

func TestSplit(t *testing.T) {
	for text, want := range map[string]string{
		"-- only; this\n":                     "[]",
		"DO 1;;\n\nDO 2":                      "[{DO 1 1} {DO 2 3}]",
		"# it's;\nDO ';\\';', `;` /*;*/;":     "[{# it's;\nDO ';\\';', `;` /*;*/ 2}]",
		"/*!40101 DO 1 */;/*!260100 DO 2 */;": "[{/*!40101 DO 1 */ 1} {/*!260100 DO 2 */ 1}]",
		"SELECT\ndelimiter FROM t;":           "[{SELECT\ndelimiter FROM t 1}]",
		"DO $a$;$a$;":                         "[{DO $a$;$a$ 1}]",

		"DELIMITER $$\nBEGIN a; END$$\nb '$$' $$\ndelimiter ;\nc;":  "[{BEGIN a; END 2} {b '$$' 3} {c 5}]",
		"DELIMITER ;;\n/*!50003 a; END */;;\nDELIMITER //\nb 4/2//": "[{/*!50003 a; END */ 2} {b 4/2 4}]",

		`SET sql_mode='NO_BACKSLASH_ESCAPES';DO '\';SET sql_mode=@a;DO '\';';`: `{DO '\' 1} {SET sql_mode=@a 1} {DO '\';' 1}]`,

		"--\r\nDO 1; # a\r\r\nDO '#\rb';\r\n-- c\r": "1 2} {# a\r\r\nDO '#\rb' 3}]",
		"DELIMITER //\rDO 1//\rDO 2//\r":            "[{DO 1 1} {DO 2 1}]",

		"DO 1;\n-- a\rDO 2;\r":     "line 2: a carriage return",
		"DO 1 # a\r+ 1;":           "line 1: a carriage return",
		"# a\rDO 1;\nDELIMITER //": "line 1: a carriage return",

		"DO 1;\nDO 'secret;\n": "line 2: a string",
		"DO 1; /* DO 2;":       "line 1: a string",
		"\nDELIMITER\nDO 1;":   "line 2: DELIMITER needs",
	} {
		statements, err := split(text)
		if got := fmt.Sprint(statements, err); !strings.Contains(got, want) || (err != nil) != strings.HasPrefix(want, "line") {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

func FuzzSplit(f *testing.F) {
	f.Add("SET NAMES gbk;\nDELIMITER $$\nBEGIN DO ';'; END$$ /*!50003 a */ $$")
	f.Fuzz(func(t *testing.T, text string) {
		statements, _ := split(text)
		for _, s := range statements {
			var found bool
			if _, text, found = strings.Cut(text, s.Text); !found {
				t.Fatalf("%q is out of order", s.Text)
			}
		}
	})
}

func TestErrorsQuoteNoValues(t *testing.T) {
	for _, c := range [][3]string{
		{"CREATE USER a IDENTIFIED BY secret", "unexpected secret", "error 1"},
		{"CREATE USER a IDENTIFED BY 'secret'", "Can't parse near 'IDENTIFED BY\n'secret'' at line 1", "error 1: Can't parse near ..."},
	} {
		if got := withoutValues(&mysql.MySQLError{Number: 1, Message: c[1]}, c[0]); got.Error() != c[2] {
			t.Errorf("%s: %v", c[0], got)
		}
	}
}

func TestCompressedFileIsRefused(t *testing.T) {
	if _, err := split("\x1f\x8b\x08\x00"); !strings.Contains(fmt.Sprint(err), "gzip") {
		t.Error(err)
	}
}
