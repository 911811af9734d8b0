// Package hint attaches a remedy to an error. Programs that display the error print it on a
// separate line.
package hint

// hinted is an error with a hint. Code that displays errors gets the hint from ErrorHint.
type hinted struct {
	error
	hint string
}

// Unwrap returns the error without the hint.
func (h hinted) Unwrap() error { return h.error }

// ErrorHint returns what to do next.
func (h hinted) ErrorHint() string { return h.hint }

// Add returns err with a hint.
func Add(err error, hint string) error { return hinted{err, hint} }
