package mariadb

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// textTypes maps the data types that MySQL lacks to the types that hold their text form.
var textTypes = map[string]string{"uuid": "char(36)", "inet4": "varchar(15)", "inet6": "varchar(39)"}

// TextType returns the MySQL type that holds the values of a MariaDB data type as ASCII text. It
// returns "" if MySQL has the data type itself.
func TextType(dataType string) string { return textTypes[dataType] }

// TextCollation is the collation of the types that TextType returns.
const TextCollation = "ascii_general_ci"

var (
	spatialTypes = strings.Fields("geometry point linestring polygon multipoint multilinestring multipolygon geometrycollection")
	blobTypes    = strings.Fields("tinyblob blob mediumblob longblob")
	longTypes    = strings.Fields("tinytext text mediumtext longtext")
	// afterDefault are the first words of the column attributes that can follow a default.
	afterDefault = strings.Fields("on auto_increment comment check invisible with without not unique primary collate references")
	// compressed matches the column attribute COMPRESSED, which is printed as an executable comment.
	compressed = regexp.MustCompile(`^ /\*M?!100301 COMPRESSED\*/`)
	// generatedName matches the name of a CHECK constraint that was created without a name.
	generatedName = regexp.MustCompile(`^CONSTRAINT_\d+$`)
)

// tableTranslator holds the state of the translation of one table.
type tableTranslator struct {
	sqltext.Editor
	changes
	keepOptions bool // leave the engine-defined table options and system versioning unchanged
}

// Table translates the output of MariaDB's SHOW CREATE TABLE to MySQL. It leaves the ENGINE clause
// and the table options of the Aria engine unchanged, because a PhxSQL cluster itself rewrites
// these parts of every statement that it receives.
func Table(create string) (string, []Change) {
	return new(tableTranslator).translate(create)
}

func (t *tableTranslator) translate(create string) (string, []Change) {
	t.Text = t.collations(create, sqltext.Mode{})
	elements, options := tableParts(sqltext.Tokenize(t.Text, sqltext.Mode{}))
	for _, element := range elements {
		if isColumn(element) {
			t.column(element)
		} else {
			t.constraint(element)
		}
	}
	t.options(options)
	return t.String(), t.changes
}

// tableParts splits CREATE TABLE into the columns, indexes and constraints, and what follows them.
func tableParts(s sqltext.Tokens) (elements []sqltext.Tokens, options sqltext.Tokens) {
	open := s.Find(0, "(")
	end := s.SkipParentheses(open)
	if open < 0 || end <= open+1 {
		return nil, nil
	}
	return s[open+1 : end-1].Split(","), s[end:]
}

func isColumn(element sqltext.Tokens) bool {
	return element.At(0).Kind == sqltext.Quoted && len(element) > 1
}

func (t *tableTranslator) column(s sqltext.Tokens) {
	name, dataType := "column "+s[0].Value(), s[1].Lower()
	switch text := TextType(dataType); {
	case text != "":
		t.Replace(s[1:2], text+" CHARACTER SET ascii COLLATE "+TextCollation)
		t.addChange(Change{Kind: DataType, Detail: fmt.Sprintf("%s: %s becomes %s", name, dataType, text), Lossless: true})
	case s.Is(1, spatialTypes...):
		t.add(DataType, name+": MySQL treats coordinates with a geographic SRID as angles, prints the latitude first, "+
			"so that the axes appear swapped, and uses a SPATIAL index only if the column declares an SRID")
	case s.Is(1, "vector"):
		t.add(DataType, name+": MySQL has other functions for vectors")
	}
	end := s[s.SkipParentheses(2)-1].To()
	if comment := compressed.FindString(t.Text[end:]); comment != "" {
		t.ReplaceRange(end, end+len(comment), "")
		t.add(Attribute, name+": COMPRESSED")
	}
	t.versioning(s)
	if i := s.Find(2, "default"); i >= 0 && i+1 < len(s) {
		value := s[i+1:]
		if end := value.Find(0, afterDefault...); end > 0 {
			value = value[:end]
		}
		t.defaultValue(name, s[1], value)
	}
	if s.Find(2, "generated") >= 0 {
		t.add(Expression, name+": generated")
	}
	switch i := s.Find(2, "check"); {
	case i < 0:
	case s.Match(i+1, "(", "json_valid", "(") && s.Match(i+5, ")", ")"):
		t.add(JSONText, name)
	default:
		t.add(Expression, name+": CHECK")
	}
}

// defaultValue translates the default of a column. MySQL requires parentheses around an expression,
// and around any default of a TEXT or BLOB column.
func (t *tableTranslator) defaultValue(column string, dataType sqltext.Token, value sqltext.Tokens) {
	first, last := value[0], value[len(value)-1]
	text := t.Text[first.From:last.To()]
	literal := len(value) <= 2 && (last.Kind == sqltext.String || last.Kind == sqltext.Number)
	switch {
	case len(value) == 1 && first.Is("null"):
		return
	case first.Is("current_timestamp") && dataType.Is("timestamp", "datetime") && value.SkipParentheses(1) == len(value):
		return
	case !literal:
		t.add(Expression, column+": DEFAULT "+text)
	case dataType.Is(blobTypes...) && first.Kind == sqltext.String: // the bytes need not be valid UTF-8
		text = fmt.Sprintf("x'%x'", first.Value())
	case dataType.Is(longTypes...) && first.Kind == sqltext.String && strings.ContainsFunc(first.Value(), needsHex):
		text = fmt.Sprintf("_utf8mb4 x'%x'", first.Value())
	case !dataType.Is(blobTypes...) && !dataType.Is(longTypes...):
		return
	}
	if value.SkipParentheses(0) < len(value) {
		t.ReplaceRange(first.From, last.To(), "("+text+")")
	}
}

// needsHex reports whether a default expression that contains the character must be written as a
// hexadecimal literal. MySQL stores a default expression as text and parses that text again later.
// Not every character survives this round trip.
func needsHex(r rune) bool { return r < ' ' || r > '~' || r == '\\' || r == '\'' }

// constraint translates an index or a constraint.
func (t *tableTranslator) constraint(s sqltext.Tokens) {
	if i := s.Find(0, "ignored"); i >= 0 {
		t.Replace(s[i:i+1], "INVISIBLE")
	}
	if !s.Is(0, "constraint") || !s.Is(2, "check") {
		return
	}
	name := s[1].Value()
	t.add(Expression, "constraint "+name)
	if generatedName.MatchString(name) { // in MySQL, the name must be unique in the schema and not only in the table
		t.Remove(s[:2])
		t.add(Attribute, "the name of constraint "+name)
	}
}

// options translates the table options. It removes the engine-defined options, which it recognizes
// by the quotes that MariaDB prints around their names.
func (t *tableTranslator) options(s sqltext.Tokens) {
	if end := s.Find(0, "partition"); end >= 0 {
		s = s[:end]
	}
	t.versioning(s)
	for i, name := range s {
		if !t.keepOptions && name.Kind == sqltext.Quoted && s.Is(i+1, "=") && i+2 < len(s) {
			t.Remove(s[i : i+3])
			if name.Lower() == "encrypted" && Encrypts(s[i+2]) {
				t.add(Encryption, "")
			} else {
				t.add(Attribute, strings.ToUpper(name.Value())+"="+s[i+2].Value())
			}
		}
	}
}

// Encrypts reports whether a value of the table option ENCRYPTED requests encryption. An unknown
// value counts as a request.
func Encrypts(value sqltext.Token) bool {
	return !slices.Contains([]string{"default", "no", "off", "false", "0"}, value.Lower())
}

// versioning removes WITH SYSTEM VERSIONING and WITHOUT SYSTEM VERSIONING.
func (t *tableTranslator) versioning(s sqltext.Tokens) {
	if i := findVersioning(s); i >= 0 && !t.keepOptions {
		t.Remove(s[i : i+3])
		t.add(Versioning, "")
	}
}

func findVersioning(s sqltext.Tokens) int {
	if i := s.Find(0, "with", "without"); i >= 0 && s.Match(i+1, "system", "versioning") {
		return i
	}
	return -1
}
