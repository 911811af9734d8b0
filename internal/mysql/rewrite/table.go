package rewrite

import (
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/mariadb"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

var (
	// otherEngines are the disabled or missing storage engines that InnoDB can replace. BLACKHOLE
	// is not listed, because InnoDB does not behave like it.
	otherEngines = []string{"myisam", "memory", "heap", "archive", "csv", "aria", "xtradb", "rocksdb", "tokudb"}
	// otherFormats are row formats that InnoDB lacks.
	otherFormats = []string{"fixed", "page", "tokudb_zlib", "tokudb_quicklz", "tokudb_lzma"}
	// mariaDBOptions are table options that MySQL lacks.
	mariaDBOptions = []string{"page_checksum", "transactional", "page_compressed", "page_compression_level", "encrypted", "encryption_key_id"}
	// mysqlOptions are the first words of table_option in the manual's "CREATE TABLE Statement".
	mysqlOptions = strings.Fields(`
		autoextend_size auto_increment avg_row_length char character charset checksum collate comment
		compression connection data delay_key_write encryption engine engine_attribute index
		insert_method key_block_size max_rows min_rows pack_keys password row_format secondary_engine
		secondary_engine_attribute stats_auto_recalc stats_persistent stats_sample_pages storage
		table_checksum tablespace union`)
)

// definition rewrites the collations and table options in a CREATE or ALTER statement, or in a
// statement in the body of a stored program.
func (r *rewriter) definition(s sqltext.Tokens) {
	r.collations(s)
	r.schemaEncryption(s)
	// Search all tokens for CREATE [TEMPORARY] TABLE or ALTER TABLE. CREATE, ALTER and TABLE are
	// reserved words, so a match is always the start of a statement.
	for i := range s {
		if at := max(s.Skip(i, "create", "table"), s.Skip(i, "create", "temporary", "table"), s.Skip(i, "alter", "table")); at > i {
			_, _, next := s.QualifiedName(s.SkipIfExists(at))
			r.table(s.From(next), s.Is(i, "alter"))
			if s.Is(i+1, "temporary") {
				r.temporaryEncryption(s.From(next))
			}
			if s.Is(i, "alter") {
				r.numbering(s.From(next))
			}
			return
		}
	}
}

// mariaDBTable translates a CREATE TABLE statement of mariadb-dump as an import does, and reports
// whether the statement needed that.
func (r *rewriter) mariaDBTable(s stmt) bool {
	if !s.Match(0, "create", "table") || s.truncated || s.versioned || r.Mode.NoBackslashEscapes || r.Mode.ANSIQuotes {
		return false
	}
	original := r.editor.Text[s.from:s.to]
	text, changes := mariadb.DumpedTable(original)
	if text == original {
		return false
	}
	r.warn(ruleMariaDBTable)
	if slices.ContainsFunc(changes, func(c mariadb.Change) bool { return c.Kind == mariadb.Collation }) {
		r.warn(ruleCollation)
	}
	rest := newRewriter(text, r.Context, r.session)
	rest.definition(rest.read(0).Tokens)
	r.editor.ReplaceRange(s.from, s.to, rest.editor.String())
	r.addWarnings(rest.warnings...)
	return true
}

// table rewrites the options of a CREATE TABLE or ALTER TABLE, given the tokens after the table
// name.
func (r *rewriter) table(s sqltext.Tokens, alter bool) {
	var c conversion
	i := r.tableOptions(s, s.SkipParentheses(0), alter, &c)
	for alter {
		if i = s.Find(i, ","); i < 0 {
			break
		}
		i = max(r.tableOptions(s, i, alter, &c), i+1)
	}
	for i := s.Find(0, "("); i >= 0; i = s.Find(s.SkipParentheses(i), "(") {
		if s.Is(i+1, "partition") && !s.Is(i+2, "by") {
			r.partitionEngines(s[i:s.SkipParentheses(i)], &c)
		}
	}
	if c.ignoresClauses {
		r.neutralizeOptions(c)
		r.removeForeignKeys(s, alter)
	}
}

// tableOptions rewrites consecutive table options from i on, and returns the index after them.
func (r *rewriter) tableOptions(s sqltext.Tokens, i int, alter bool, c *conversion) int {
	for first := i; ; {
		key := s.Skip(s.Skip(i, ","), "default")
		value := s.Skip(max(s.Skip(key+1, "set"), s.Skip(key+1, "directory")), "=")
		if value >= len(s) {
			return i
		}
		switch {
		case s.Is(key, "engine"):
			r.engine(s[value], c)
		case s.Is(key, "row_format") && s.Is(value, otherFormats...):
			r.replace(s[value:value+1], "DYNAMIC", ruleRowFormat)
		case s.Is(key, "row_format"):
			c.formats = append(c.formats, s[value])
		case s.Is(key, "key_block_size"):
			c.blockSizes = append(c.blockSizes, s[value])
		case s.Is(key+1, "=") && s[key].Lower() == "encrypted" && mariadb.Encrypts(s[value]):
			r.replace(s[key:value+1], "ENCRYPTION='Y'", ruleEncryption) // without a keyring, the server refuses the statement
		case s.Is(key+1, "=") && s[key].Lower() == "encrypted" && alter && s[value].Lower() != "default":
			r.replace(s[key:value+1], "ENCRYPTION='N'", ruleEncryption)
		case s.Is(key+1, "=") && slices.Contains(mariaDBOptions, s[key].Lower()):
			if i == first && !s.Is(i, ",") { // the list must not begin with a comma
				first = s.Skip(value+1, ",")
				value = first - 1
			}
			r.replace(s[i:value+1], "", ruleTableOption)
		case !s.Is(key, mysqlOptions...):
			return i
		}
		i = max(value+1, s.SkipParentheses(value))
	}
}

// partitionEngines rewrites the ENGINE options in a list of partition definitions. Partition
// definitions contain no column names, so a column named "engine" cannot be mistaken for the
// option.
func (r *rewriter) partitionEngines(s sqltext.Tokens, c *conversion) {
	for i := range s {
		if s.Is(i, "engine") && !s.Is(i-1, "partition", "subpartition", "tablespace", "=") {
			r.engine(s.At(s.Skip(i+1, "=")), c)
		}
	}
}

// engine replaces another storage engine with InnoDB. If a statement names several, the last one
// counts.
func (r *rewriter) engine(name sqltext.Token, c *conversion) {
	other := slices.Contains(otherEngines, name.Lower())
	c.ignoresClauses = other && name.Lower() != "xtradb" // XtraDB is a variant of InnoDB
	if other {
		r.replace(sqltext.Tokens{name}, "InnoDB", ruleEngine)
	}
}

func (r *rewriter) collations(s sqltext.Tokens) {
	for i := range s {
		if s.Match(i, "collate") {
			r.collation(s.At(s.Skip(i+1, "=")))
		}
	}
}

// collation replaces a collation that only MariaDB has with the closest MySQL collation. It applies
// only in a dump.
func (r *rewriter) collation(name sqltext.Token) {
	if !r.session.inDump() {
		return
	}
	if closest, _ := mariadb.ClosestCollation(name.Lower()); closest != name.Lower() {
		r.replace(sqltext.Tokens{name}, closest, ruleCollation)
	}
}
