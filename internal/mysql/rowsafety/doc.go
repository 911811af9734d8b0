// Package rowsafety detects statements whose row events no replica can apply correctly, so that the
// proxy can reject them. Examples are definitions that let a trigger change its own row through a
// foreign key, and changes that distinguish rows only by a JSON type.
//
// It reads the data dictionary through the client's session, so it sees only what that session may
// see. It does not follow views, renamed tables or dynamic SQL. Package rowevent corrects the cases
// that can be corrected from the log.
package rowsafety
