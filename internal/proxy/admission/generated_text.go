package admission

import (
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/proxy/state"
	"github.com/phxsql/phxsql/internal/sql/charset"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// checkGeneratedText refuses a statement for which the server would generate a text that says
// something else, and that queryevent.RepairText cannot correct.
func (r *review) checkGeneratedText(t sqltext.Tokens, d ddl.Statement) error {
	if t.Match(0, "grant", "proxy", "on", "current_user") { // the master stores an empty name, but logs the account
		return state.Unsupported("GRANT PROXY ON CURRENT_USER cannot be replicated", "name the account")
	}
	mode := r.mode()
	// The catalog has a program's text in UTF-8, so the caller's character set stands in for the
	// program's.
	if r.hasMisreadName(t, mode) {
		return errMisreadName
	}
	if d.MayRebuild() && (mode.Encoding != sqltext.UTF8 || r.c.SessionMode().Encoding != sqltext.UTF8) {
		return r.checkPartitionValues(d.Table(), mode)
	}
	if !d.Is(ddl.Create, ddl.Table) || d.Temporary || !t.Is(d.Next, "(") {
		return nil
	}
	if err := r.checkImitation(t, t.From(d.Next+1), mode); err != nil {
		return err
	}
	return r.checkGeneratedKey(t.From(d.Next), mode)
}

var errMisreadName = state.Unsupported("MySQL misreads a name with both a backtick and a character that ends in the same byte", "use SET NAMES utf8mb4")

func hasMisreadName(t sqltext.Tokens, mode sqltext.Mode) bool {
	return slices.ContainsFunc(t, func(k sqltext.Token) bool { return k.Kind == sqltext.Quoted && queryevent.IsMisread(k.Value(), mode) })
}

// hasMisreadName is like the function of that name, for a statement that can come from a variable or
// a program. Such a text may have been converted to UTF-8.
func (r *review) hasMisreadName(t sqltext.Tokens, mode sqltext.Mode) bool {
	session, set := r.c.SessionMode(), r.c.ClientCharset()
	if mode.Encoding == sqltext.UTF8 && session.Encoding >= sqltext.GBK && set != nil {
		return slices.ContainsFunc(t, func(k sqltext.Token) bool {
			name, _ := set.Encode(k.Value())
			return k.Kind == sqltext.Quoted && queryevent.IsMisread(name, session)
		})
	}
	return mode.Encoding >= sqltext.GBK && hasMisreadName(t, mode)
}

// refuseMisreadName refuses a command with a name that the server would misread. It reads past the
// end of that name, and logs what it finds there in statements such as SAVEPOINT and DROP TABLE.
func refuseMisreadName(c *state.Command) error {
	if c.Mode.Encoding < sqltext.GBK || !strings.Contains(c.Text, "``") {
		return nil
	}
	if hasMisreadName(sqltext.Tokenize(c.Text, c.Mode), c.Mode) {
		return errMisreadName
	}
	return nil
}

// checkPartitionValues refuses DDL on a table from a client that does not use UTF-8, if the table's
// partition values are not ASCII. A session that opens the table parses the server's UTF-8 text of
// these values in its own character set, and ALTER TABLE stores the result. That depends on each
// member's table cache.
func (r *review) checkPartitionValues(name ddl.Name, mode sqltext.Mode) error {
	// A name is sent in hexadecimal, because the session's character set may not express it.
	named := func(column, name string) string {
		if set := r.c.ClientCharset(); set != nil && mode.Encoding != sqltext.UTF8 {
			name, _ = set.Decode(name) // like the server, it replaces unknown bytes
		}
		return fmt.Sprintf("%s = _utf8mb3 x'%x'", column, name)
	}
	schema := "table_schema = DATABASE()"
	if name.Schema != "" {
		schema = named("table_schema", name.Schema)
	}
	values, err := r.Values("EXISTS (SELECT 1 FROM information_schema.partitions WHERE "+schema+" AND "+named("table_name", name.Name)+
		" AND LENGTH(partition_description) > CHAR_LENGTH(partition_description))", "@@character_set_client")
	if values == nil || values[0] == "0" || values[1] == "binary" {
		return err
	}
	return state.Unsupported("MySQL can garble the table's non-ASCII partition values in this character set", "use SET NAMES utf8mb4")
}

// checkImitation refuses a CREATE TABLE that looks like one that the server has generated, such as
// the output of SHOW CREATE TABLE for a table with a generated key. The binary log does not tell
// the two apart. Followers read both in UTF-8 and with backslash escapes, so the statement is
// refused if the master would read it otherwise.
func (r *review) checkImitation(t, columns sqltext.Tokens, mode sqltext.Mode) error {
	hasKey := columns.At(0).Value() == "my_row_id" && columns.Match(1, "bigint", "unsigned", "not", "null", "auto_increment", "invisible", ",")
	if !hasKey && queryevent.StartTransactionClause(t) == nil {
		return nil
	}
	const reason = "followers would take this CREATE TABLE for one that the server has generated, and read it "
	if mode.NoBackslashEscapes && strings.Contains(t.Join(), `\`) {
		return state.Unsupported(reason+"with backslash escapes", "remove NO_BACKSLASH_ESCAPES from sql_mode")
	}
	if (mode.Encoding == sqltext.UTF8 && r.program == nil) || !queryevent.InUTF8(t) { // a program's character set is unknown
		return nil
	}
	if charset.IsASCII(t.Join()) { // only swe7 reads ASCII differently
		if values, err := r.Values("@@character_set_client"); values == nil || values[0] != "swe7" {
			return err
		}
	}
	return state.Unsupported(reason+"in UTF-8", "send it directly, after SET NAMES utf8mb4")
}

// checkGeneratedKey refuses a table to which the server would add a primary key, if the server
// would describe it inexactly. As for CREATE TABLE ... SELECT, it logs the output of SHOW CREATE
// TABLE. The definition begins with the column list.
func (r *review) checkGeneratedKey(definition sqltext.Tokens, mode sqltext.Mode) error {
	end := definition.SkipParentheses(0)
	if slices.ContainsFunc(definition[:end], func(k sqltext.Token) bool { return k.Is("primary") }) {
		return nil
	}
	var what string
	for _, c := range columnsOf(definition[:end]) {
		if part := inexactPart(c, mode); part != "" {
			what = part
		}
	}
	hasOptions := slices.ContainsFunc(definition[end:], func(k sqltext.Token) bool { return !k.Is("engine", "=", "innodb", ",") })
	if what == "" && (!hasOptions || (!mode.ANSIQuotes && !r.ansi)) {
		return nil
	}
	values, err := r.Values("@@sql_generate_invisible_primary_key", r.sqlMode())
	if values == nil || values[0] == "0" {
		return err
	}
	if what == "" {
		if !r.ansi && !hasANSI(values[1]) {
			return nil
		}
		what = "its options in the SQL mode ANSI"
	}
	return state.Unsupported("a table with a generated primary key does not replicate "+what, "define a primary key")
}
