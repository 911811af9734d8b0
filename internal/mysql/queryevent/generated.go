package queryevent

import (
	"strings"
	"unicode/utf8"
)

// A server writes some statements into its binary log not as the client has sent them but
// as it has made them itself, in UTF-8: accounts with the hash of a password, privileges
// with the roles that count, a table with the key that it was given. It says of them all
// the same that they are in the client's characters. Where these are others, a replica
// reads other names: it makes another account, or finds no such schema and stops, as every
// replica would (seen on 9.7.4). So the log says UTF-8 of such a statement. What was sent
// as it is stays as it is.
//
// Of views and routines it makes the head only; the body stays as the client has sent it.
// There the head is put into the client's characters: see oneCharacterSet.

// madeKey is how the server begins the columns of a table that it gives a key.
const madeKey = "(\n  `my_row_id` bigint unsigned NOT NULL AUTO_INCREMENT /*!80023 INVISIBLE */,\n"

// madeByServer reports whether a statement in the binary log was made by the server, all
// its names included.
func madeByServer(text string) bool {
	l := lexer{rest: text}
	switch l.next(); {
	case l.is("CREATE"):
		l.next()
		return l.is("USER") || l.is("TABLE") && tableByServer(text)
	case l.is("ALTER"):
		l.next()
		return l.is("USER") && !l.defaultRole()
	case l.is("GRANT"):
		return l.privileges() && utf8.ValidString(text)
	}
	return false
}

// tableByServer tells a table that was given a key, and one that was made of a query.
func tableByServer(text string) bool {
	return strings.HasPrefix(text, "CREATE TABLE `") && utf8.ValidString(text) &&
		(strings.Contains(text, madeKey) || strings.HasSuffix(text, " START TRANSACTION"))
}

// defaultRole reports, behind ALTER USER, whether the account gets default roles: that is
// sent as it is.
func (l *lexer) defaultRole() bool {
	l.next()
	for l.is("IF") || l.is("EXISTS") {
		l.next()
	}
	if l.kind == tokenBroken {
		return true // it is not what a server makes
	}
	l.next() // behind the name
	if l.kind == tokenSign && l.text == "@" {
		l.next()
		l.next()
	}
	return l.is("DEFAULT")
}

// privileges reports, behind GRANT, whether it grants privileges. Roles are granted as the
// client has sent it, and so is PROXY.
func (l *lexer) privileges() bool {
	for l.next(); l.kind != tokenEnd && l.kind != tokenBroken; l.next() {
		switch {
		case l.is("ON"):
			return true
		case l.is("TO"), l.is("PROXY"):
			return false
		}
	}
	return false
}
