// Package rowdata has the types that mark fields of admin API responses which can contain the contents
// of tables. The admin API redacts every field of these types for the role look.
package rowdata

// Value is a key, a column value or a statement with its literals. Redaction removes it.
type Value string

// Message is diagnostic text that can quote a Value, as the errors of mysqld do. Redaction replaces it
// with Redacted, so that its presence still reports a failure.
type Message string

// Redacted replaces a Message that is not empty.
const Redacted = "details require the role operate"

// Messages marks each of a list of texts as a Message.
func Messages(texts []string) (list []Message) {
	for _, text := range texts {
		list = append(list, Message(text))
	}
	return list
}
