// Package hint attaches a remedy to an error. Programs that display the error print the remedy on a
// separate line.
//
// Add attaches a hint, and Of returns it. An error type with fields of its own can implement
// ErrorHint instead.
//
// An attached hint is not part of the error's text, so it is lost where only the text reaches the
// user: in a MySQL error, a log record or a problem in the cluster status. Such messages end with
// "(hint: ...)" instead. Cut separates that suffix from the reason.
package hint

import (
	"errors"
	"strings"
)

// hinted is an error with a hint.
type hinted struct {
	error
	hint string
}

// Unwrap returns the error without the hint.
func (h hinted) Unwrap() error { return h.error }

// ErrorHint returns the hint, which tells the user what to do next.
func (h hinted) ErrorHint() string { return h.hint }

// Add returns err with a hint.
func Add(err error, hint string) error { return hinted{err, hint} }

// Of returns the first hint in err's chain, or "" if the chain has no hint.
func Of(err error) string {
	var h interface{ ErrorHint() string }
	if errors.As(err, &h) {
		return h.ErrorHint()
	}
	return ""
}

// Cut splits a message of the form "reason (hint: remedy)". Any other message is returned unchanged,
// with an empty hint.
func Cut(message string) (reason, hint string) {
	const mark = " (hint: "
	i := strings.LastIndex(message, mark)
	if i < 0 || !strings.HasSuffix(message, ")") {
		return message, ""
	}
	return message[:i], message[i+len(mark) : len(message)-1]
}

// Split returns the message of err and its hint. The hint may have been attached with Add, or may
// be a "(hint: ...)" suffix of the message.
func Split(err error) (reason, hint string) {
	if hint = Of(err); hint != "" {
		return err.Error(), hint
	}
	return Cut(err.Error())
}
