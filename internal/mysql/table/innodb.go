package table

import (
	"context"
	"fmt"
	"regexp"
	"strings"
)

// InnoDBTable is a table as InnoDB knows it.
type InnoDBTable struct {
	// ID stays the same if the table is renamed, and changes if it is rebuilt or truncated.
	ID string
	// Encoded is "schema/table", with special characters encoded as in file names.
	Encoded string
}

// Name returns the table's name. It returns false if the name has encoded characters.
func (t InnoDBTable) Name() (Name, bool) {
	schema, name, _ := strings.Cut(t.Encoded, "/")
	return Name{Schema: schema, Name: name}, plainName.MatchString(t.Encoded)
}

var (
	fileName         = regexp.MustCompile(`([^/]+/[^/]+)\.ibd$`)
	specialCharacter = regexp.MustCompile(`\W`)
)

// FindInnoDBTable looks up a table without partitions. It returns the zero value if it cannot
// identify the table.
func FindInnoDBTable(ctx context.Context, s Session, t Name) (InnoDBTable, error) {
	_, path, err := Tablespace(ctx, s, t)
	if err != nil {
		return InnoDBTable{}, err
	}
	pattern := encodedPattern(t.Schema) + "/" + encodedPattern(t.Name)
	if match := fileName.FindStringSubmatch(path); match != nil {
		pattern = regexp.QuoteMeta(match[1])
	}
	return onlyInnoDBTable(ctx, s, "REGEXP_LIKE(name, ?, 'c')", "^"+pattern+"$")
}

// Current returns the table as it is now, or the zero value if it was dropped or rebuilt.
func (t InnoDBTable) Current(ctx context.Context, s Session) (InnoDBTable, error) {
	return onlyInnoDBTable(ctx, s, "table_id = ?", t.ID)
}

func onlyInnoDBTable(ctx context.Context, s Session, condition, argument string) (InnoDBTable, error) {
	found, err := Collect(ctx, s, "SELECT table_id, name FROM information_schema.innodb_tables WHERE "+condition, []any{argument},
		func(t *InnoDBTable) []any { return []any{&t.ID, &t.Encoded} })
	if err != nil || len(found) != 1 {
		return InnoDBTable{}, err
	}
	return found[0], nil
}

// encodedPattern returns a regular expression for an identifier in a file name. MySQL encodes a
// special character as its code point, except for the letters of some alphabets, which get two
// characters from a table.
func encodedPattern(identifier string) string {
	return specialCharacter.ReplaceAllStringFunc(identifier, func(c string) string {
		return fmt.Sprintf("(@%04x|@..)", []rune(c)[0])
	})
}
