// Package hint gives errors a second sentence: what to do next. Programs that show an
// error to people print it on a line of its own.
package hint

// hinted is an error with a hint. Whoever shows errors finds the hint by its method.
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
