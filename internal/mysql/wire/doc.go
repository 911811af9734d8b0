// Package wire is the client/server protocol of MySQL: packets, numbers, greetings,
// logins, and the password exchange of caching_sha2_password, as values.
//
// It does no I/O. Whoever reads a connection bounds what is read before it is parsed here.
// No input makes it panic, and nothing is allocated by a length that stands in a packet.
package wire
