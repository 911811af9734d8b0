// Package rowdata provides marker types for fields of admin API responses that can contain table
// data. The admin API shows a Value only to the role "admin", and a Message also to "operator".
package rowdata

// Value is text that contains table data: a key, a column value, or a statement with its literals.
// Redaction removes the text.
type Value string

// Message is diagnostic text that can quote table data, as the errors of mysqld do. Redaction
// replaces the text with Redacted instead of removing it, so that the caller still sees that
// something failed.
type Message string

// Redacted is the text that redaction puts in place of a nonempty Message.
const Redacted = "details require the role operator"

// AdminOnly is the text that redaction puts in place of row data in a field that cannot be empty.
const AdminOnly = "details require the role admin"
