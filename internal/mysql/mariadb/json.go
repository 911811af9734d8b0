package mariadb

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"io"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// JSONColumns returns the columns that a table definition constrains with JSON_VALID.
func JSONColumns(create string) (columns []string) {
	s := sqltext.Tokenize(create, sqltext.Mode{})
	for i := range s {
		if s.Match(i, "check", "(", "json_valid", "(") && s.Match(i+5, ")", ")") {
			columns = append(columns, s[i+4].Value())
		}
	}
	return columns
}

// maxJSONDepth is MySQL's limit on the nesting of arrays and objects.
const maxJSONDepth = 100

// ValidInMySQL reports whether MySQL's JSON_VALID accepts a UTF-8 text. MariaDB also accepts unknown
// escape sequences, numbers such as "1." and numbers beyond the range of DOUBLE.
func ValidInMySQL(document []byte) bool {
	if !jsontext.Value(document).IsValid(jsontext.AllowDuplicateNames(true)) { // like MySQL, it refuses lone surrogates
		return false
	}
	d := json.NewDecoder(bytes.NewReader(document))
	for depth := 0; depth <= maxJSONDepth; {
		switch token, err := d.Token(); {
		case err != nil:
			return errors.Is(err, io.EOF) // otherwise a number is out of range
		case token == json.Delim('[') || token == json.Delim('{'):
			depth++
		case token == json.Delim(']') || token == json.Delim('}'):
			depth--
		}
	}
	return false
}
