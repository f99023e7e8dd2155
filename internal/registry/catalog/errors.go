package catalog

import (
	"errors"
	"fmt"
)

// The error codes. Their first three digits are the HTTP status.
const (
	Forbidden             = 40301
	SubjectNotFound       = 40401
	VersionNotFound       = 40402
	SchemaNotFound        = 40403
	SubjectSoftDeleted    = 40404
	SubjectNotSoftDeleted = 40405
	VersionSoftDeleted    = 40406
	VersionNotSoftDeleted = 40407
	ConfigNotFound        = 40408
	ModeNotFound          = 40409
	UnusableID            = 40499 // Varve's: the id may mean another schema in the client's records
	Incompatible          = 40901
	InvalidSchema         = 42201
	InvalidVersion        = 42202
	InvalidLevel          = 42203
	InvalidMode           = 42204
	NotPermitted          = 42205
	StillReferenced       = 42206
	IDMismatch            = 42207
	InvalidSubject        = 42208
	TooLarge              = 42209
	InvalidRuleSet        = 42210
	StoreFailed           = 50001
	Timeout               = 50002
	Unavailable           = 50301 // Postgres cannot confirm that something is missing
)

// An Error is the body of an error response.
type Error struct {
	Code    int    `json:"error_code"`
	Message string `json:"message"`
}

// Errorf returns an *Error.
func Errorf(code int, format string, args ...any) error {
	return &Error{code, fmt.Sprintf(format, args...)}
}

func (e *Error) Error() string { return e.Message }

// Status returns the HTTP status.
func (e *Error) Status() int {
	status := e.Code
	for status > 999 {
		status /= 10
	}
	return status
}

// CodeOf returns the code of the *Error in err, or 0 if there is none.
func CodeOf(err error) int {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Code
	}
	return 0
}

// IsNotFound reports whether err has the status 404.
func IsNotFound(err error) bool { return CodeOf(err)/100 == 404 }

// missError marks an *Error with another status than 404 whose cause is that something does not exist.
type missError struct{ error }

func (e missError) Unwrap() error { return e.error }

// IsMiss reports whether err says that something does not exist, which only an up-to-date State can know.
func IsMiss(err error) bool { return IsNotFound(err) || errors.As(err, new(missError)) }

// IsTransient reports whether parsing has failed by no fault of the schema.
func IsTransient(err error) bool {
	code := CodeOf(err)
	return err != nil && (code == 0 || code == Timeout)
}
