package server

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/protocol/kafkaerr"
)

// code is the one place where an error becomes a Kafka error code. An error that no room has a code
// for becomes UNKNOWN_SERVER_ERROR and is logged here, once.
func (s *Server) code(err error) int16 {
	if err == nil {
		return 0
	}

	var known *kerr.Error
	switch {
	case errors.As(err, &known):
		return known.Code
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return kerr.RequestTimedOut.Code
	}

	s.log.Error("request failed", "error", err,
		"hint", "the client got an error and tries again; report it with the whole line")
	return kerr.UnknownServerError.Code
}

// explain returns the error message for the client. It is null without an error, and for an error
// that has no code, whose text may hold internals.
func explain(err error) *string {
	sentence := kafkaerr.Sentence(err)
	if sentence == "" {
		return nil
	}
	return &sentence
}

// refusal returns an error as the client hears it: code and sentence. It is nil for nil.
func (s *Server) refusal(err error) *kafkaerr.Error {
	if err == nil {
		return nil
	}
	return &kafkaerr.Error{Code: kerr.TypedErrorForCode(s.code(err)), Sentence: kafkaerr.Sentence(err)}
}
