// Package kafkaops has the operations that need only a Kafka client. They take the caller's client,
// and so have the caller's permissions.
package kafkaops

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
)

// ErrNoResponse is the error of a change that the broker has left out of its answer.
var ErrNoResponse = errors.New("the broker does not say whether it did")

// WithMessage adds to an error the sentence that the broker gave with it.
func WithMessage(err error, message string) error {
	if err == nil || message == "" {
		return err
	}
	return &brokerError{err, message}
}

// A brokerError error has the sentence that a broker gave with its code.
type brokerError struct {
	code    error
	message string
}

func (a *brokerError) Error() string { return a.message }

func (a *brokerError) Unwrap() error { return a.code }

// Reason says why something failed, in words for people and with Kafka's name of the error.
func Reason(err error) string {
	var code *kerr.Error
	if !errors.As(err, &code) {
		return err.Error()
	}
	var said *brokerError
	if errors.As(err, &said) {
		return code.Message + ": " + said.message
	}
	switch code {
	case kerr.UnknownTopicOrPartition:
		return code.Message + ": there is no such topic"
	case kerr.GroupIDNotFound:
		return code.Message + ": there is no such group"
	}
	return code.Message + ": " + code.Description
}
