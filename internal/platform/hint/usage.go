package hint

import (
	"errors"
)

// usageError is an error in the user's input.
type usageError struct{ error }

// Usage returns an error in the user's input, such as an invalid flag, for which a command exits
// with status 2. The hint may be empty.
func Usage(reason, hint string) error { return Add(usageError{errors.New(reason)}, hint) }

// IsUsage reports whether err is or wraps an error that Usage returned.
func IsUsage(err error) bool { return errors.As(err, new(usageError)) }
