// Package validation checks produced records against the schema registry, as their topic's settings demand.
package validation

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"varve/internal/registry/catalog"
	"varve/internal/registry/schema"
)

// Registry is a broker's copy of the registry. Only CatchUp does I/O.
type Registry interface {
	State() *catalog.State
	ParsedSchema(ctx context.Context, s *catalog.Schema) (schema.Schema, error)
	// CatchUp returns once the copy has all that was registered before the call.
	CatchUp(ctx context.Context) error
}

// A Reason labels the metric of refused batches.
type Reason string

// The reasons.
const (
	NoID           Reason = "no_id"
	UnknownID      Reason = "unknown_id"
	WrongSubject   Reason = "wrong_subject"
	InvalidPayload Reason = "invalid_payload"
	Unavailable    Reason = "unavailable"
)

// An Error says why a record is invalid.
type Error struct {
	Reason  Reason
	Message string
}

// Error returns the message for the producer.
func (e *Error) Error() string { return e.Message }

// maxMessageRunes bounds a message, which may quote a payload.
const maxMessageRunes = 400

func invalid(reason Reason, format string, args ...any) error {
	message := fmt.Sprintf("%.*s", maxMessageRunes, fmt.Sprintf(format, args...))
	return &Error{reason, strings.ToValidUTF8(message, "?")}
}

// The errors after which a batch is checked again, with other Options.
var (
	ErrStale        = errors.New("the schema may have been registered through another broker")
	ErrLargePayload = errors.New("a payload is larger than the memory reserved for it")
)

// ErrTimeout says that a batch has used up Validator.Timeout. Its records may be valid.
var ErrTimeout = errors.New("checking the batch's payloads timed out")

const defaultTimeout = 10 * time.Second

// A Validator is safe for concurrent use.
type Validator struct {
	Registry
	// Timeout bounds one pass over a batch's payloads, which holds memory that other producers wait for. The formats
	// bound only the work per record, and a batch can have millions. It must not change once checks run.
	Timeout time.Duration
	// ContextOf returns the context that takes the place of a topic's setting, or nothing. It may be nil, and must not
	// change once checks run.
	ContextOf func(topic string) string
	refused   *prometheus.CounterVec
}

// New returns a Validator. metrics may be nil.
func New(r Registry, metrics prometheus.Registerer) *Validator {
	refused := promauto.With(metrics).NewCounterVec(prometheus.CounterOpts{
		Name: "varve_schema_validation_failures_total",
		Help: "Batches that schema validation refused, by the first reason. Producers retry after unavailable.",
	}, []string{"reason"})
	v := &Validator{Registry: r, Timeout: defaultTimeout, refused: refused}
	for _, reason := range []Reason{NoID, UnknownID, WrongSubject, InvalidPayload, Unavailable} {
		v.refused.WithLabelValues(string(reason))
	}
	return v
}

// CountRefusal counts one refused batch.
func (v *Validator) CountRefusal(reason Reason) { v.refused.WithLabelValues(string(reason)).Inc() }
