// Package rowsafety detects statements whose row events replicas cannot apply correctly, so that
// the proxy can reject these statements. One example is DDL that lets a trigger change its own row
// through a foreign key. Another is an UPDATE or DELETE that distinguishes rows only by a JSON
// type. The package also detects the statements that change the mysql schema; see package
// systemschema.
//
// The package reads the data dictionary through a Session, so it sees only the objects that are
// visible to that session. Its callers find the statements of stored programs and dynamic SQL; see
// package programs. Some faulty row events can be corrected after they are logged; package rowevent
// does that.
package rowsafety
