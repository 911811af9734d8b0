// Package protocol parses the MySQL client/server protocol of one proxied session. It takes part in
// the authentication, finds the end of each response, and separates the out-of-band messages of
// another member's proxy from the server's packets.
//
// It does no I/O and no locking. At most one command is outstanding at a time. Rows are passed on as
// they arrive; packets that end a result are held until they are complete.
package protocol
