package api

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strings"

	"github.com/phxsql/phxsql/internal/platform/display"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

// Error is a refusal or a failure as it is sent to the client. A handler returns an Error, possibly
// wrapped, to set the name, the hint and the HTTP status. Any other error is sent with the name
// "internal".
type Error struct {
	// Status is the HTTP status.
	Status int `json:"-"`
	Problem
	// cause is the underlying error, for errors.Is and errors.As. It is not sent to the client.
	cause error
}

// Error returns the reason. The hint is separate, so that a caller can print it on its own line;
// see hint.Of.
func (e *Error) Error() string { return e.Reason }

// Unwrap returns the error that caused this one, or nil.
func (e *Error) Unwrap() error { return e.cause }

// ErrorHint returns what to do next.
func (e *Error) ErrorHint() string { return e.Hint }

// ErrorBody is the response body of a failed request.
type ErrorBody struct {
	Error *Error `json:"error"`
}

// BadRequest is the error for a request that is invalid regardless of the state of the cluster.
func BadRequest(name, reason, hint string) *Error {
	return &Error{Status: http.StatusBadRequest, Problem: Problem{name, reason, hint}}
}

// NotFound is the error for a request about something that does not exist.
func NotFound(name, reason, hint string) *Error {
	return &Error{Status: http.StatusNotFound, Problem: Problem{name, reason, hint}}
}

// Unauthenticated is the error for a request without valid credentials.
func Unauthenticated(name, reason, hint string) *Error {
	return &Error{Status: http.StatusUnauthorized, Problem: Problem{name, reason, hint}}
}

// Refused is the error for a request that the current state of the cluster forbids.
func Refused(name, reason, hint string) *Error {
	return &Error{Status: http.StatusConflict, Problem: Problem{name, reason, hint}}
}

// Unavailable is the error for a request that may succeed later.
func Unavailable(name, reason, hint string) *Error {
	return &Error{Status: http.StatusServiceUnavailable, Problem: Problem{name, reason, hint}}
}

// Because returns a copy of e that wraps the given cause.
func (e *Error) Because(cause error) *Error {
	c := *e
	c.cause = cause
	return &c
}

// ToError converts any error to an Error that can be sent to a client.
func ToError(err error) *Error {
	var e *Error
	switch {
	case errors.As(err, &e):
		out := *e
		out.Status = cmp.Or(out.Status, http.StatusInternalServerError)
		return &out
	case errors.Is(err, context.DeadlineExceeded):
		return &Error{Status: http.StatusGatewayTimeout, Problem: Problem{
			"timeout", OneLine(err.Error()), "the outcome is unknown: check the status, then try again"}}
	}
	return &Error{Status: http.StatusInternalServerError, Problem: Problem{
		"internal", OneLine(err.Error()), hint.Of(err)}}
}

// OneLine prepares an error text for an operator; see display.ErrorText. It also replaces line breaks
// with semicolons. errors.Join puts each error on its own line, which would look like several
// messages when printed.
func OneLine(text string) string { return strings.ReplaceAll(display.ErrorText(text), "\n", "; ") }
