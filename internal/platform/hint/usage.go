package hint

import (
	"errors"
)

// usageError is an error in the user's input.
type usageError struct{ error }

// Usage returns an error that reports invalid user input, such as an unknown flag. A command exits
// with status 2 for such an error. The hint may be empty.
func Usage(reason, hint string) error { return Add(usageError{errors.New(reason)}, hint) }

// IsUsage reports whether err is or wraps an error that Usage returned.
func IsUsage(err error) bool { return errors.As(err, new(usageError)) }
