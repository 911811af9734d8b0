package sessiondiff

import "regexp"

// GenerateReadOnly returns a session for the read-only port. It works like GenerateReader, but
// replaces the statements that the port refuses, or that it runs in a read-only transaction.
func GenerateReadOnly(seed uint64, skip *regexp.Regexp) Session {
	return generate(seed, skip, readOnlyPort)
}

var mayWrite = regexp.MustCompile(`^(INSERT|REPLACE|UPDATE|DELETE|DROP TABLE|PREPARE|EXECUTE|START TRANSACTION READ WRITE)|` +
	`FOR (UPDATE|SHARE)|draw|commits|writer_`)

// takesNamedLock matches the calls of GET_LOCK, which the port refuses.
var takesNamedLock = regexp.MustCompile(`GET_LOCK\('sd|take_lock|hidden_lock`)

// withoutWrite returns the given statement, or a query if the session's port would refuse the
// statement.
func (g *generator) withoutWrite(text string) string {
	if g.port == readOnlyPort && (mayWrite.MatchString(text) || takesNamedLock.MatchString(text)) {
		return g.expand(pick(g, sharedRows...))
	}
	return text
}
