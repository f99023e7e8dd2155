// Package kafkaerr joins a Kafka error code with the sentence that explains it to the client.
//
// The room that knows what is wrong makes the error. It may be wrapped on its way up: the server
// answers with the code and the sentence, and whatever was wrapped around them goes into the log
// alone.
package kafkaerr

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
)

// maxQuoted is how much of a client's own text a sentence repeats, in bytes: it may stand at each
// of thousands of partitions of an answer.
const maxQuoted = 300

// An Error is a failure that the client hears of. errors.Is finds its code and its cause.
type Error struct {
	Code *kerr.Error
	// Sentence is for the client: it holds no internals, and does not repeat the code's name.
	Sentence string

	cause error
}

// New returns an Error with the sentence that fmt.Errorf makes of format and args. Strings among
// args are cut to 300 bytes. An error for %w becomes the cause, and its text a part of the
// sentence.
func New(code *kerr.Error, format string, args ...any) *Error {
	for i, arg := range args {
		if s, ok := arg.(string); ok {
			args[i] = Shorten(s)
		}
	}
	text := fmt.Errorf(format, args...)

	return &Error{Code: code, Sentence: text.Error(), cause: errors.Unwrap(text)}
}

// Shorten returns a client's own text as sentences and the log repeat it.
func Shorten(s string) string {
	if len(s) > maxQuoted {
		return s[:maxQuoted] + "..."
	}
	return s
}

// During returns err with what was being done, which stands before the sentence that the client
// reads. An error without a sentence is only wrapped.
func During(doing string, err error) error {
	var e *Error
	if !errors.As(err, &e) {
		return fmt.Errorf("%s: %w", doing, err)
	}

	// Sentence finds the outermost Error first. So this one has to repeat what e says.
	return &Error{Code: e.Code, Sentence: doing + ": " + e.Sentence, cause: err}
}

// Error returns the code's name and the sentence, for the log.
func (e *Error) Error() string { return e.Code.Message + ": " + e.Sentence }

// Unwrap returns the code, and the cause if there is one.
func (e *Error) Unwrap() []error {
	if e.cause == nil {
		return []error{e.Code}
	}
	return []error{e.Code, e.cause}
}

// Sentence returns what the client reads about err. If no room had a sentence for it, that is what
// Kafka says of the code. It is empty for an error without a code, whose text may hold internals.
func Sentence(err error) string {
	var e *Error
	if errors.As(err, &e) {
		return e.Sentence
	}

	var code *kerr.Error
	if errors.As(err, &code) {
		return code.Description
	}
	return ""
}
