package admission

import (
	"fmt"
	"math/big"
	"slices"
	"strconv"
	"strings"

	"github.com/phxsql/phxsql/internal/proxy/state"
	"github.com/phxsql/phxsql/internal/sql/charset"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

const createThenInsert = "use CREATE TABLE, then INSERT ... SELECT"

// checkCreateTableSelect refuses a CREATE TABLE ... SELECT that would not replicate exactly. Instead of the
// original statement, the server logs the output of SHOW CREATE TABLE. That output describes some
// columns inexactly, and omits the table options if sql_mode is ANSI.
func (r *review) checkCreateTableSelect(create *syntax.Statement) error {
	t, schema := create.Tokens, create.DDL.Object().Schema
	if create.Source == nil && (!create.Unknown || !slices.ContainsFunc(t.From(create.DDL.Next), beginsQuery)) {
		return nil
	}
	if err := r.checkColumns(create); err != nil {
		return err
	}
	options := t.From(create.DDL.Next)
	if len(create.DDL.Clauses) > 0 {
		options = options.From(options.SkipParentheses(0))
	}
	options = options[:max(0, slices.IndexFunc(options, func(one sqltext.Token) bool {
		return beginsQuery(one) || one.Is("partition", "ignore", "replace", "as", "with", "(")
	}))]
	if len(options) == 0 {
		return nil
	}
	values, err := r.Values(r.sqlMode(), "@@character_set_database", "@@collation_database")
	if values == nil || (!r.ansi && !hasANSI(values[0])) {
		return err
	}
	harmless := []string{"engine", "innodb", "default", "character", "set", "charset", "collate", "=", ","}
	if schema == "" || schema == r.c.Schema {
		harmless = append(harmless, values[1:]...)
	}
	if !slices.ContainsFunc(options, func(one sqltext.Token) bool { return !slices.Contains(harmless, one.Lower()) }) {
		return nil
	}
	return state.Unsupported("the table options of CREATE TABLE ... SELECT are not replicated in the SQL mode ANSI", createThenInsert)
}

func beginsQuery(t sqltext.Token) bool { return t.Is("select", "table", "values") }

// checkColumns refuses a CREATE TABLE ... SELECT whose columns would not replicate exactly. It
// checks both the explicit column definitions and the tables that the query names. A FLOAT default
// that is copied from another table needs no check, because the master rounds it to the same six
// digits that it writes to the binary log.
func (r *review) checkColumns(create *syntax.Statement) error {
	refuse := func(what string) error {
		return state.Unsupported("CREATE TABLE ... SELECT does not replicate "+what, createThenInsert)
	}
	realIsDouble := false
	for _, clause := range create.DDL.Clauses {
		c := clause.Definition
		what := inexactPart(c, r.mode())
		if what == inexactFloat && c.Is(1, "real") {
			if !realIsDouble {
				values, err := r.Values(r.sqlMode())
				if err != nil {
					return err
				}
				realIsDouble = values != nil && !r.realIsFloat(values[0])
			}
			if realIsDouble {
				continue
			}
		}
		if what != "" {
			return refuse(what)
		}
	}
	column, err := r.wideSource(create)
	if column == "" {
		return err
	}
	return refuse(wideMembers + ", which " + column + " may have")
}

// realIsFloat reports whether the type REAL may mean FLOAT in the current statement. The parameter
// sqlMode is the session's sql_mode before the command. Earlier statements of the command may have
// changed that mode.
func (r *review) realIsFloat(sqlMode string) bool {
	if slices.Contains(r.assigned, "sql_mode") {
		sqlMode += r.c.Text
	}
	return r.ansi || strings.Contains(strings.ToLower(sqlMode), "real_as_float")
}

func columnsOf(t sqltext.Tokens) []sqltext.Tokens { return t.From(t.Find(0, "(") + 1).Split(",") }

const (
	inexactFloat = "a FLOAT default with more than six digits"
	wideMembers  = "ENUM and SET members with 4-byte characters"
)

// inexactPart describes the part of a column definition that SHOW CREATE TABLE would print
// inexactly. It returns "" if the whole definition is printed exactly. It treats REAL as FLOAT.
func inexactPart(c sqltext.Tokens, mode sqltext.Mode) string {
	if definesWideMember(c, mode) {
		return wideMembers
	}
	if mode.NoBackslashEscapes && hasExpression(c) &&
		slices.ContainsFunc(c, func(t sqltext.Token) bool { return t.Kind == sqltext.String && strings.Contains(t.Text, `\`) }) {
		return "an expression with a backslash in the SQL mode NO_BACKSLASH_ESCAPES"
	}
	if i := c.Find(2, "default"); i >= 0 && c.Is(1, "float", "float4", "real") && !c.Is(4, ",") {
		i = c.Skip(c.Skip(i+1, "-"), "+")
		text := strings.TrimSpace(c.At(i).Value())
		if n := radixLiteral(c, i); n != nil {
			text = n.String()
		}
		stored, _ := strconv.ParseFloat(text, 32) // 0 for NULL or an expression
		if shown, _ := strconv.ParseFloat(fmt.Sprintf("%.6g", stored), 32); shown != stored {
			return inexactFloat
		}
	}
	return ""
}

// radixLiteral returns the value of the hexadecimal or bit literal at token i, or nil if there is none.
func radixLiteral(t sqltext.Tokens, i int) *big.Int {
	text := t.At(i).Text
	if t.Is(i, "x", "b") && t.At(i+1).Kind == sqltext.String {
		text = "0" + t[i].Lower() + t[i+1].Value()
	}
	if !strings.HasPrefix(text, "0x") && !strings.HasPrefix(text, "0b") {
		return nil
	}
	n, _ := new(big.Int).SetString(text, 0)
	return n
}

func hasExpression(column sqltext.Tokens) bool {
	for i := range column {
		if column.Is(i, "default", "as", "check") && column.Is(i+1, "(") {
			return true
		}
	}
	return false
}

// checkCreateTableLike refuses a CREATE TABLE ... LIKE that would not replicate exactly. This can happen if
// the source table is temporary. The server then logs the output of SHOW CREATE TABLE instead of
// the statement. Followers parse that output with the client's sql_mode and character set, which
// can change its meaning.
func (r *review) checkCreateTableLike(source syntax.Name) error {
	values, err := r.Values(r.sqlMode(), "@@character_set_client")
	if values == nil {
		return err
	}
	ansi, utf8 := r.ansi || hasANSI(values[0]), strings.HasPrefix(values[1], "utf8") || values[1] == "binary"
	literal := r.mode().NoBackslashEscapes
	definition, err := r.temporaryDefinition(source)
	if err != nil {
		return err
	}
	column, err := r.wideTemporary(source, definition, func(sqltext.Token) bool { return true })
	if column != "" {
		return state.Unsupported("CREATE TABLE ... LIKE of a temporary table does not replicate "+wideMembers+", which "+column+" may have",
			"specify the definition explicitly")
	}
	if planned := r.temporaries[source.Name]; planned != nil { // the table does not exist yet
		definition += planned.Tokens.From(planned.DDL.Next).Join()
	}
	if err != nil || definition == "" {
		return err
	}
	if ansi || (!utf8 && !charset.IsASCII(definition)) || (literal && strings.Contains(definition, `\`)) {
		return state.Unsupported("CREATE TABLE ... LIKE of this temporary table is not replicated exactly in this SQL mode and character set",
			"use utf8mb4 without ANSI and NO_BACKSLASH_ESCAPES, or specify the definition explicitly")
	}
	return nil
}

func hasANSI(text string) bool {
	return strings.Contains(strings.ReplaceAll(strings.ToLower(text), "ansi_", ""), "ansi")
}
