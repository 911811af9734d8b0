package statement

import (
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/proxy/placement"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Read describes a portable query: one that changes nothing, and whose result depends only on
// replicated data and on the session's settings. Any server with the same data can run such a
// query. The exception is a query that uses a stored function, or a view whose own query is not
// portable; see NeedsMaster.
type Read struct {
	// Names are the query's words, identifiers and function calls.
	Names []Name
	// SkipsRows is set if FOUND_ROWS() can differ from the number of rows in the result.
	SkipsRows bool
	// TopLevel is set if the query has a modifier that a subquery must not have; see AsSubquery.
	TopLevel bool
}

// ReadOf analyzes one statement. Unless the statement is a portable query (see Read) that reads a
// table or a view, it returns nil and the reason. Unlike Analyze, it uses an allowlist: a call of a function that it
// does not know makes the query nonportable.
func ReadOf(text string, mode sqltext.Mode) (*Read, placement.Reason) {
	lexer := sqltext.NewLexer(text, mode)
	if ahead := lexer; !ahead.Next().Is("select", "with", "table", "(") {
		return nil, placement.NoTable
	}
	if hasServerHint(text) {
		return nil, placement.Variable
	}
	r, why := scanRead(lexer)
	if why != "" {
		return nil, why
	}
	return &r, ""
}

// AsSubquery rewrites a portable query as a subquery, with constants in place of its parameters.
// The subquery only serves to open the query's tables inside another statement, and is not meant to
// be evaluated.
func AsSubquery(text string, mode sqltext.Mode) string {
	lexer := sqltext.NewLexer(text, mode)
	var out []byte
	from := 0
	for t := lexer.Next(); t.Kind != sqltext.End; t = lexer.Next() {
		if t.Is("?", ";") {
			out, from = append(append(out, text[from:t.From]...), ' '), t.To()
		}
		if t.Is("?") {
			out = append(out, "1 "...)
		}
	}
	return "(" + string(out) + text[from:] + "\n)" // the text can end with a comment
}

// hasServerHint reports whether a text may have an optimizer hint that affects more than the query
// plan: SET_VAR or RESOURCE_GROUP.
func hasServerHint(text string) bool {
	_, hints, _ := strings.Cut(text, "/*+")
	hints = strings.ToLower(hints)
	return strings.Contains(hints, "set_var") || strings.Contains(hints, "resource_group")
}

// scanRead examines the remaining tokens of a query or of a view's definition. It returns a reason
// unless any server with the same data can run the query (see Read), and the query reads a table or a view.
func scanRead(lexer sqltext.Lexer) (r Read, why placement.Reason) {
	var second, previous sqltext.Token // the two tokens before the current one
	var sources, common []Name         // the names that appear where a table is expected, and the names of common table expressions
	t := lexer.Next()
	advance := func() {
		second, previous = previous, t
		t = lexer.Next()
	}
	for ; t.Kind != sqltext.End; advance() {
		switch {
		case t.Is("@", "@@"):
			return r, placement.Variable
		case previous.Is(";"):
			return r, placement.Protocol
		case previous.Is("for") && t.Is("share"), t.Is("update", "delete", "into", "lock") && !previous.Is("."):
			return r, placement.Locking
		case t.Is("(") && previous.IsName() && second.Is("with", "recursive"): // a list of columns
			common = append(common, NameOf(previous.Value()))
		case t.Is(")") && second.Is("unix_timestamp"): // without an argument, it reads the clock
			return r, placement.Function
		case t.Is("(") && previous.IsName():
			if previous.Is("as") && second.IsName() {
				common = append(common, NameOf(second.Value()))
			}
			if previous.Kind != sqltext.Word || second.Is(".") || !portableCalls[CallName(false, previous.Text)].is(previous) {
				return r, placement.Function
			}
			r.Names = appendName(r.Names, CallName(false, previous.Text))
		case t.IsName():
			name := NameOf(t.Value())
			if slices.Contains(systemSchemas[:], name) {
				return r, placement.SystemTable
			}
			if t.Kind == sqltext.Word && masterWords[name] != "" && !previous.Is(".") {
				return r, placement.Function
			}
			r.TopLevel = r.TopLevel || topLevelWords[name] != ""
			r.Names = appendName(r.Names, name)
			if ahead := lexer; previous.Is("from", "join", "table") && !t.Is("dual", "lateral") && !ahead.Next().Is("(") {
				sources = appendName(sources, name)
			}
		}
		r.SkipsRows = r.SkipsRows || t.Is("offset", "union", "except", "intersect", "sql_calc_found_rows") || (t.Is(",") && second.Is("limit"))
	}
	switch {
	case lexer.Unterminated():
		return r, placement.Error
	case !slices.ContainsFunc(sources, func(n Name) bool { return !slices.Contains(common, n) }):
		return r, placement.NoTable
	}
	return r, ""
}

// systemSchemas show the state of one server, or hold tables that are not replicated.
var systemSchemas = [...]Name{NameOf("information_schema"), NameOf("performance_schema"), NameOf("mysql"), NameOf("sys")}

// IsSystemSchema reports whether the tables of a schema can differ between servers.
func IsSystemSchema(schema string) bool { return slices.Contains(systemSchemas[:], NameOf(schema)) }

// word is a keyword or a function name in lowercase.
type word string

func (w word) is(t sqltext.Token) bool { return t.Is(string(w)) }

func wordsByName(name func(string) Name, list string) map[Name]word {
	words := map[Name]word{}
	for w := range strings.FieldsSeq(list) {
		words[name(w)] = word(w)
	}
	return words
}

// masterWords are the reserved words that read the server's clock or the session's identity.
var masterWords = wordsByName(NameOf, `current_user current_date current_time current_timestamp localtime localtimestamp utc_date utc_time utc_timestamp`)

// topLevelWords are the modifiers that only the outermost query can have.
var topLevelWords = wordsByName(NameOf, `sql_calc_found_rows sql_no_cache sql_buffer_result high_priority`)

// portableCalls are the words that can precede a parenthesis in a portable query: keywords, type names,
// and the built-in functions whose results depend only on their arguments and the session's settings.
// RAND is included, because its results are arbitrary on any server. MATCH is not, because relevance
// depends on each server's index statistics.
var portableCalls = wordsByName(callName, `
	select distinct distinctrow all any some exists from join straight_join lateral on using where by having as
	union except intersect in and or xor not like regexp rlike between case when then else div mod interval row values
	over partition index key columns of binary char nchar varchar character decimal numeric float double int integer
	bigint smallint tinyint datetime
	avg bit_and bit_or bit_xor count group_concat json_arrayagg json_objectagg max min std stddev stddev_pop stddev_samp
	sum var_pop var_samp variance any_value grouping
	cume_dist dense_rank first_value lag last_value lead nth_value ntile percent_rank rank row_number
	cast convert coalesce greatest least if ifnull isnull nullif
	abs acos asin atan atan2 bit_count ceil ceiling conv cos cot crc32 degrees exp floor ln log log10 log2 pi pow power
	radians rand round sign sin sqrt tan truncate
	ascii bin bit_length char_length character_length charset collation concat concat_ws elt export_set field
	find_in_set format from_base64 hex insert instr lcase left length locate lower lpad ltrim make_set mid oct
	octet_length ord position quote regexp_instr regexp_like regexp_replace regexp_substr repeat replace reverse right
	rpad rtrim soundex space strcmp substr substring substring_index to_base64 trim ucase unhex upper
	adddate addtime convert_tz date date_add date_format date_sub datediff day dayname dayofmonth dayofweek dayofyear
	extract from_days from_unixtime get_format hour last_day makedate maketime microsecond minute month monthname
	period_add period_diff quarter sec_to_time second str_to_date subdate subtime time time_format time_to_sec timediff
	timestamp timestampadd timestampdiff to_days to_seconds unix_timestamp week weekday weekofyear year yearweek
	json_array json_array_append json_array_insert json_contains json_contains_path json_depth json_extract json_insert
	json_keys json_length json_merge_patch json_merge_preserve json_object json_overlaps json_pretty json_quote
	json_remove json_replace json_search json_set json_table json_type json_unquote json_valid json_value
	md5 sha sha1 sha2 bin_to_uuid uuid_to_bin is_uuid inet_aton inet_ntoa inet6_aton inet6_ntoa is_ipv4 is_ipv6
	point st_asbinary st_asgeojson st_astext st_contains st_distance st_distance_sphere st_geomfromtext st_intersects
	st_latitude st_longitude st_srid st_within st_x st_y mbrcontains mbrintersects mbrwithin`)

// portabilityOf examines the definition of a view or a stored function, to determine whether a
// query that uses it can run on a follower. If not, the result includes NeedsMaster. The result for
// a view always includes HidesTables, because a query does not name the tables that it reads
// through a view. The parameter head is the number of tokens up to the end of the view's or
// function's name.
func portabilityOf(view bool, text string, mode sqltext.Mode, head int) Effects {
	if !view {
		return NeedsMaster
	}
	lexer := sqltext.NewLexer(text, mode)
	lexer.Take(head)
	if _, why := scanRead(lexer); why != "" && why != placement.NoTable {
		return HidesTables | NeedsMaster
	}
	return HidesTables
}
