package ingest

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/internal/protocol/kafkaerr"
	"varve/internal/registry/validation"
)

// firstPayloadBytes is the size of payloads for which memory is reserved at first.
const firstPayloadBytes = 16 << 10

// errRegistryUnavailable has a code after which all clients retry, and know that nothing was appended.
var errRegistryUnavailable = kafkaerr.New(kerr.NotEnoughReplicas,
	"A record's schema cannot be checked while the registry's Postgres is unavailable. Send the batch again.")

// errValidationTimeout is retriable, since the broker may only have been busy.
var errValidationTimeout = kafkaerr.New(kerr.RequestTimedOut,
	"Checking the batch's payloads timed out. Send smaller batches, or simplify the schema.")

// A catchUp is the one time that a request asks Postgres for new schemas, however many batches it has.
type catchUp struct {
	tried bool
	err   error
}

// validateWithSchemas is validate for a topic with schema validation.
func (p *Producer) validateWithSchemas(ctx context.Context, c check, b record.Batch, topic string, log *commitlog.Log,
	registry *catchUp) (validBatch, error) {
	valid, err := p.checkSchemas(ctx, c, b, topic, registry)
	retriable := errors.Is(err, kerr.NotEnoughReplicas) || errors.Is(err, kerr.RequestTimedOut)
	if retriable {
		p.Schemas.CountRefusal(validation.Unavailable)
	} else if refused, ok := errors.AsType[*recordsError](err); ok && refused.reason != "" {
		p.Schemas.CountRefusal(refused.reason)
	}

	// The log takes any sequence from a producer that it does not know, so the second batch could overtake a first
	// one that has to be retried. gateOf prevents that in transactions.
	if (err == nil || retriable) && b.ProducerID() >= 0 && !b.Transactional() {
		gate, _ := log.Gate(b.ProducerID(), b.ProducerEpoch())
		if gate == commitlog.GateUnknown && overtakes(Transaction{}, log, b, c.now) && err == nil {
			return validBatch{}, errOvertakes
		}
	}
	return valid, err
}

// checkSchemas validates b. It starts over after it has waited for Postgres or for more memory, since it must hold
// no memory meanwhile.
func (p *Producer) checkSchemas(ctx context.Context, c check, b record.Batch, topic string,
	registry *catchUp) (validBatch, error) {
	o := validation.Options{SchemaValidation: c.cfg.Schemas, Topic: topic, MaxPayloadBytes: int(c.cfg.MaxMessageBytes)}
	if o.Payload {
		o.PayloadBytes = min(firstPayloadBytes, o.MaxPayloadBytes)
	}
	for {
		o.CaughtUp = registry.tried && registry.err == nil
		c.schemas = p.Schemas.NewChecker(ctx, o)
		valid, err := c.batch(ctx, b)
		switch {
		case errors.Is(err, validation.ErrLargePayload):
			o.PayloadBytes = min(4*o.PayloadBytes, o.MaxPayloadBytes)
			continue
		case !errors.Is(err, validation.ErrStale):
			return valid, err
		case !registry.tried:
			*registry = catchUp{true, p.Schemas.CatchUp(ctx)}
		}
		if registry.err != nil {
			return validBatch{}, errRegistryUnavailable
		}
	}
}

// addSchemaError notes an error of Checker.Check, and returns an error if the walk is to end.
func (e *recordsError) addSchemaError(index int32, err error) error {
	invalid, ok := errors.AsType[*validation.Error](err)
	if !ok {
		if errors.Is(err, validation.ErrStale) || errors.Is(err, validation.ErrLargePayload) {
			return err
		}
		if errors.Is(err, validation.ErrTimeout) {
			return errValidationTimeout
		}
		return kafkaerr.New(kerr.NotEnoughReplicas, "A record's schema cannot be loaded: %v", err)
	}
	if e.reason == "" {
		e.reason = invalid.Reason
	}
	e.add(kerr.InvalidRecord, index, "%s", invalid.Message)

	// A batch can have millions of invalid records, and each costs more than a valid one.
	if e.partial = e.total >= maxRecordErrors; e.partial {
		return e
	}
	return nil
}
