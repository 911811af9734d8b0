package rewrite

import (
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Some clauses mean little or nothing to MyISAM and the other replaced engines, but would take
// effect in InnoDB. ROW_FORMAT = COMPACT limits the lengths of rows and keys, KEY_BLOCK_SIZE asks
// for compression, and a foreign key refuses or deletes rows. This file removes those effects.

// conversion is what the options of one CREATE TABLE or ALTER TABLE say.
type conversion struct {
	ignoresClauses      bool           // the statement names an engine that ignores those clauses
	formats, blockSizes sqltext.Tokens // the values of the table's ROW_FORMAT and KEY_BLOCK_SIZE
}

// neutralizeOptions selects the row format that holds the most. InnoDB itself ignores the
// KEY_BLOCK_SIZE of an index.
func (r *rewriter) neutralizeOptions(c conversion) {
	for _, t := range c.formats {
		if !t.Is("dynamic", "default") {
			r.replace(sqltext.Tokens{t}, "DYNAMIC", ruleRowFormat)
		}
	}
	for _, t := range c.blockSizes {
		if t.Text != "0" {
			r.replace(sqltext.Tokens{t}, "0", ruleBlockSize)
		}
	}
}

// inlineReferencesSince is the first version in which the REFERENCES clause of a column defines a
// foreign key. Earlier versions ignore it for every engine.
const inlineReferencesSince = 90000

// element is a definition in a list in parentheses, or a clause of ALTER TABLE.
type element struct {
	sqltext.Tokens
	from, to int    // the range of the whole element among the statement's tokens; it includes ADD
	first    int    // where its list begins
	add      string // "ADD " for a clause of ALTER TABLE
}

// index is an index that an element defines.
type index struct {
	name string // as written; can be empty
	// columns are the lowercase names of the leading parts that are whole columns in ascending order.
	columns []string
	implied bool // the server creates it for a foreign key
}

// removeForeignKeys replaces each foreign key with the index that the server would create for it,
// given the tokens after the table name.
func (r *rewriter) removeForeignKeys(s sqltext.Tokens, alter bool) {
	elements := elementsOf(s, alter)
	var indexes []index
	for _, e := range elements {
		indexes = append(indexes, r.indexOf(e.Tokens))
	}
	leading := map[int]int{} // for a list whose first elements are removed, where the rest begins
	for i, e := range elements {
		at := e.Find(0, "references")
		if at < 0 {
			continue
		}
		r.warn(ruleForeignKey)
		end := referencesEnd(e.Tokens, at)
		r.editor.Remove(e.Tokens[at:end])
		needed := indexes[i].implied && !isRedundant(indexes, i)
		switch key := e.Find(0, "foreign"); {
		case key < 0 && needed: // the clause of a column, which FIRST or AFTER can follow
			if e.Is(end, "after") {
				end += 2
			}
			last := e.At(e.Skip(end, "first") - 1)
			r.editor.ReplaceRange(last.To(), last.To(), ", "+e.add+"KEY ("+e.At(0).Text+")")
		case key < 0:
		case needed:
			r.editor.Replace(e.Tokens[:max(e.Find(key, "("), 1)], strings.TrimSpace("KEY "+indexes[i].name))
		case e.from == max(e.first, leading[e.first]):
			r.editor.Remove(s[e.from : e.to-len(e.Tokens)+at])
			r.editor.Remove(s[e.to:s.Skip(e.to, ",")])
			leading[e.first] = e.to + 1
		default:
			r.editor.Remove(s[e.from-1 : e.to-len(e.Tokens)+at])
		}
	}
}

// elementsOf returns what a statement defines, given the tokens after the table name.
func elementsOf(s sqltext.Tokens, alter bool) (elements []element) {
	if !alter {
		return listAt(s, 0)
	}
	from := 0
	for _, clause := range s.Split(",") {
		start := clause.Skip(clause.Skip(0, "add"), "column")
		switch {
		case !clause.Is(0, "add"):
		case clause.Is(start, "("):
			elements = append(elements, listAt(s, from+start)...)
		default:
			elements = append(elements, element{Tokens: clause.From(start), from: from, to: from + len(clause), add: "ADD "})
		}
		from += len(clause) + 1
	}
	return elements
}

// listAt returns the elements of the list whose parenthesis is at the given index, if there is one.
func listAt(s sqltext.Tokens, open int) (elements []element) {
	end := s.SkipParentheses(open) - 1
	if !s.Is(open, "(") || end <= open || !s.Is(end, ")") {
		return nil
	}
	from := open + 1
	for _, t := range s[from:end].Split(",") {
		elements = append(elements, element{Tokens: t, from: from, to: from + len(t), first: open + 1})
		from += len(t) + 1
	}
	return elements
}

// referencesEnd returns the index after the REFERENCES clause that begins at the given index.
func referencesEnd(s sqltext.Tokens, at int) int {
	_, _, i := s.QualifiedName(at + 1)
	i = s.SkipParentheses(i)
	if s.Is(i, "match") {
		i += 2
	}
	for s.Is(i, "on") {
		i = s.SkipAny(i+2, "set", "no") + 1
	}
	return min(i, len(s))
}

// indexOf returns the index that an element defines, or the zero value.
func (r *rewriter) indexOf(e sqltext.Tokens) (x index) {
	kind := 0
	if e.Is(0, "constraint") {
		kind = 1
		if !e.Is(1, "primary", "unique", "foreign", "check") {
			x.name, kind = e.At(1).Text, 2
		}
	}
	switch {
	case e.Is(kind, "foreign", "primary", "unique", "key", "index"):
		open := e.Find(kind, "(")
		if x.name == "" && open == kind+3 {
			x.name = e[kind+2].Text
		}
		x.columns, x.implied = wholeColumns(listAt(e, open)), e.Is(kind, "foreign")
	case e.Is(kind, "fulltext", "spatial", "check") || len(e) == 0:
	case e.Find(1, "key", "unique") > 0, e.Is(1, "serial"):
		x.columns = []string{e[0].Lower()}
	case e.Find(1, "references") > 0 && r.Mode.Version >= inlineReferencesSince:
		x.columns, x.implied = []string{e[0].Lower()}, true
	}
	return x
}

func wholeColumns(parts []element) (columns []string) {
	for _, part := range parts {
		if part.Skip(1, "asc") != len(part.Tokens) {
			break
		}
		columns = append(columns, part.At(0).Lower())
	}
	return columns
}

// isRedundant reports whether the server would omit the implied index i, because another one begins
// with the same columns. Of two equal implied indexes, the server keeps the later one.
func isRedundant(indexes []index, i int) bool {
	own := indexes[i].columns
	for n, other := range indexes {
		covers := len(other.columns) >= len(own) && slices.Equal(other.columns[:len(own)], own)
		if covers && (!other.implied || len(other.columns) > len(own) || n > i) {
			return true
		}
	}
	return false
}
