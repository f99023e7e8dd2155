package broker

import (
	"cmp"
	"context"
	"fmt"

	"github.com/google/uuid"

	"varve/internal/registry/mirrored"
	"varve/internal/registry/recordkey"
	"varve/metadata"
)

// keyDecoder returns a decoder of a topic's keys, for one task. name is that of its subjects, so never a hidden one.
func (b *broker) keyDecoder(id metadata.TopicID, name string) (*recordkey.Decoder, error) {
	topic := b.publisher.Image().Topics[id]
	if topic == nil {
		return nil, fmt.Errorf("this broker has yet to learn of topic %s", id)
	}
	origin := mirrored.TopicOf(topic)
	return recordkey.NewDecoder(b.registry.ForValidation(), recordkey.Topic{Name: name,
		Origin: origin, Context: cmp.Or(origin.Context, b.current().Topic(topic.Configs).Schemas.Context)}), nil
}

// erasedKeys implements the DecodedKeys of tiering.EraserConfig.
type erasedKeys struct{ broker *broker }

// Decoder takes the topic's name from the erasure, since a deleted topic has a hidden one.
func (k erasedKeys) Decoder(ctx context.Context, erasure uuid.UUID) (*recordkey.Decoder, error) {
	topic, name, decodes, err := k.broker.store.ErasureDecoding(ctx, erasure)
	if err != nil || !decodes {
		return nil, err
	}
	return k.broker.keyDecoder(topic, name)
}

// NoteUndecodedKey is that of the store.
func (k erasedKeys) NoteUndecodedKey(ctx context.Context, erasure uuid.UUID) error {
	return k.broker.store.NoteUndecodedKey(ctx, erasure)
}
