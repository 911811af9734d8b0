// Package wire encodes and decodes the MySQL client/server protocol: packets, compression,
// length-encoded values, handshake messages and the caching_sha2_password exchange. It also
// classifies the errors that a server returns.
//
// It opens no connections; package client implements the client side of a session. Callers limit
// the size of a payload before parsing it. No input causes a panic, and the payload parsers never
// size an allocation by a length field.
package wire
