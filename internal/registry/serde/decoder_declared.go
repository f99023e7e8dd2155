package serde

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/registry/catalog"
	"varve/internal/registry/schema"
)

const (
	// declaredTTL is how long a Decoder uses a declared schema that fits the values, before it looks for a newer one.
	declaredTTL = time.Minute
	// topicBytes estimates the cache entry of a topic, without its schemas.
	topicBytes = 1 << 10
)

// Declarations finds the schemas that topics declare for their values without a schema id. The errors of a registry
// are those of package catalog.
type Declarations interface {
	// Declaration returns the result of TopicDeclaration.
	Declaration(ctx context.Context, topic string) (Declaration, error)
	// Versions lists the live versions of a subject, oldest first.
	Versions(ctx context.Context, subject string) ([]int32, error)
	// Version returns the schema of a version, with its dependencies.
	Version(ctx context.Context, subject string, version int32) (id int32, _ schema.Source, _ error)
}

// A declaredLookup is what a Decoder knows of a topic's declared schema. It is immutable.
type declaredLookup struct {
	schema *DeclaredSchema // nil: none is declared, or err is set
	err    error           // why the declared schema is not at hand
	bytes  int64

	// The look-up is repeated from expires on, and for a value that does not fit from retry on. Zero means never.
	retry, expires time.Time
}

// mayBeDeclared reports whether a field that SchemaOf has refused with err is left to its topic's declared schema. As
// in a table, that includes an id that cannot be used, because Avro can begin like one.
func (d *Decoder) mayBeDeclared(r *kgo.Record, field Field, err error) bool {
	return d.Declarations != nil && field == Value && r.Value != nil && lastHeader(r, field.Header()) == nil &&
		(IsPlain(err) || errors.Is(err, ErrForbidden))
}

// decodeDeclared returns ErrNotFramed if the topic is not known to declare a schema.
func (d *Decoder) decodeDeclared(ctx context.Context, r *kgo.Record) (Decoded, error) {
	known, _ := d.declared.Get(r.Topic)
	if known == nil || d.isPast(known.expires) {
		known = d.renew(ctx, r.Topic, known)
	}
	out, err := known.decode(r.Value)
	if err != nil && d.isPast(known.retry) { // a producer may have begun to use a new version
		return d.renew(ctx, r.Topic, known).decode(r.Value)
	}
	return out, err
}

func (d *Decoder) isPast(t time.Time) bool { return !t.IsZero() && !d.now().Before(t) }

func (l *declaredLookup) decode(value []byte) (Decoded, error) {
	switch {
	case l.err != nil:
		return Decoded{Declared: true}, l.err
	case l.schema == nil:
		return Decoded{}, ErrNotFramed
	}
	frame, s := l.schema.choose(value)
	out, err := s.decode(&frame)
	out.Declared = true
	return out, err
}

// renew replaces old, which may be nil, unless another goroutine has done so.
func (d *Decoder) renew(ctx context.Context, topic string, old *declaredLookup) *declaredLookup {
	d.turn <- struct{}{}
	defer func() { <-d.turn }()
	if current, ok := d.declared.Get(topic); ok && current != old {
		return current
	}

	began := d.now()
	found, isFinal := d.lookUpDeclared(ctx, topic)
	if found.schema == nil && !isFinal && old != nil && old.schema != nil {
		found = *old // serves during an outage
	}
	if found.schema != nil || !isFinal {
		found.retry = began.Add(max(missTTL, 10*d.now().Sub(began))) // look-ups take at most a tenth of the time
		found.expires = found.retry.Add(declaredTTL - missTTL)
	}
	d.declared.Put(topic, &found, topicBytes+found.bytes)
	return &found
}

// lookUpDeclared reports isFinal if the topic declares nothing. That is not asked again, since for a user who may not
// read the settings, each request is a denial in the audit log.
func (d *Decoder) lookUpDeclared(ctx context.Context, topic string) (found declaredLookup, isFinal bool) {
	declaration, err := d.Declarations.Declaration(ctx, topic)
	if err != nil || declaration.Subject == "" {
		return found, err == nil // most topics declare nothing, and their values must not depend on this request
	}

	declared := &DeclaredSchema{Declaration: declaration}
	bytes, err := d.addVersions(ctx, declared)
	if err != nil {
		return declaredLookup{err: fmt.Errorf("the declared schema: %w", err)}, false
	}
	return declaredLookup{schema: declared, bytes: min(bytes, cacheBytes/4)}, false
}

// addVersions returns the estimated memory of the schemas.
func (d *Decoder) addVersions(ctx context.Context, declared *DeclaredSchema) (bytes int64, err error) {
	versions, err := d.Declarations.Versions(ctx, declared.Subject)
	if catalog.IsNotFound(err) || err == nil && len(versions) == 0 {
		return 0, declared.ErrNoSchema()
	}
	if err != nil {
		return 0, err
	}

	for _, version := range slices.Backward(versions) {
		id, source, err := d.Declarations.Version(ctx, declared.Subject, version)
		if err != nil {
			return 0, err
		}
		s, err := d.Parse(ctx, source)
		if err != nil {
			return 0, err
		}
		bytes += weight(source, s)
		if needsEarlier, err := declared.Add(ID{Number: id}, source.Type, s); !needsEarlier {
			return bytes, err
		}
	}
	return bytes, nil
}
