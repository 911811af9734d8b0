// Package sqltext splits MySQL statements into tokens, quotes identifiers and string literals, and
// normalizes the names of options and routines.
//
// The lexer follows the server's rules for comments, quoting, multibyte character sets and sql_mode
// ("Language Structure" in the MySQL manual). It is not a parser: it accepts any input, including
// truncated statements, and tokens refer to positions in the unchanged text. In single-byte
// character sets other than latin1, it treats non-ASCII white space as part of an identifier.
package sqltext
