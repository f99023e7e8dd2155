// Package lazyregistry gives a command's serde.Decoder its schemas, and connects to the registry only if one is needed.
package lazyregistry

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/cli/connect"
	"varve/internal/registry/client"
	"varve/internal/registry/schema"
	"varve/internal/registry/serde"
)

// lookupTimeout is well below the time for which a share group locks a record.
const lookupTimeout = 10 * time.Second

// A Registry is the serde.Resolver and serde.Declarations of one Decoder. It is not safe for concurrent use.
type Registry struct {
	flags  *connect.Flags
	kafka  *kgo.Client
	client *client.Client // nil: not connected
}

// New returns the registry of the cluster that flags name, and of which kafka is a client. The caller closes it.
func New(flags *connect.Flags, kafka *kgo.Client) *Registry {
	return &Registry{flags: flags, kafka: kafka}
}

// Close ends the connections to the registry.
func (r *Registry) Close() {
	if r.client != nil {
		r.client.Close()
	}
}

// SchemaByID implements serde.Resolver.
func (r *Registry) SchemaByID(ctx context.Context, id int32, subject string) (schema.Source, error) {
	return ask(ctx, r, func(ctx context.Context) (schema.Source, error) {
		return serde.WithTopicContexts(r.client, r.kafka).SchemaByID(ctx, id, subject)
	})
}

// SchemaByGUID implements serde.Resolver.
func (r *Registry) SchemaByGUID(ctx context.Context, guid string) (schema.Source, error) {
	return ask(ctx, r, func(ctx context.Context) (schema.Source, error) { return r.client.SchemaByGUID(ctx, guid) })
}

// Declaration implements serde.Declarations.
func (r *Registry) Declaration(ctx context.Context, topic string) (serde.Declaration, error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	return serde.TopicDeclaration(ctx, r.kafka, topic)
}

// Versions implements serde.Declarations.
func (r *Registry) Versions(ctx context.Context, subject string) ([]int32, error) {
	return ask(ctx, r, func(ctx context.Context) ([]int32, error) { return r.client.Versions(ctx, subject, false) })
}

// Version implements serde.Declarations.
func (r *Registry) Version(ctx context.Context, subject string, version int32) (id int32, _ schema.Source, _ error) {
	source, err := ask(ctx, r, func(ctx context.Context) (schema.Source, error) {
		entry, err := r.client.Version(ctx, subject, version, false)
		if err != nil {
			return schema.Source{}, err
		}
		id = entry.ID
		return r.client.Source(ctx, entry)
	})
	return id, source, err
}

func ask[T any](ctx context.Context, r *Registry, request func(context.Context) (T, error)) (result T, err error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	if r.client == nil {
		r.client, err = r.flags.Registry(ctx, r.kafka)
	}
	if err == nil {
		result, err = request(ctx)
	}
	if err != nil && !errors.Is(err, serde.ErrNotFound) {
		err = unansweredError{err}
	}
	return result, err
}

type unansweredError struct{ error }

// Unwrap returns the cause.
func (e unansweredError) Unwrap() error { return e.error }

// IsUnanswered reports whether the registry has neither returned a schema nor said that it lacks it.
func IsUnanswered(err error) bool {
	_, unanswered := errors.AsType[unansweredError](err)
	return unanswered
}
