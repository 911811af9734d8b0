// Package rowsafety detects statements that produce row events which no replica can apply exactly,
// so that the proxy can reject them: definitions that let a trigger change its own row through a
// foreign key, and changes that distinguish rows only by a JSON type.
//
// It reads the data dictionary through the client's session, so it sees only what that session may
// see. It does not follow views, renamed tables or dynamic SQL. Package rowevent corrects the cases
// that can be corrected from the log.
package rowsafety
