package erase

import (
	"context"

	"github.com/google/uuid"

	"varve/metadata"
)

// A DeadLetterTopic may have copies of the records that an erasure removes from another topic.
type DeadLetterTopic struct {
	Topic   string    `json:"topic"`
	TopicID uuid.UUID `json:"topic_id"`
	Deleted bool      `json:"deleted"`
	Command string    `json:"command"` // erases there, once the keys are added
}

func (e *Eraser) deadLetterTopics(ctx context.Context, source metadata.TopicID) (out []DeadLetterTopic, err error) {
	topics, err := e.cfg.Store.DeadLetterTopics(ctx, source)
	for _, t := range topics {
		command := "varve topic erase " + t.Name
		if t.Deleted {
			command += " --deleted " + t.ID.String()
		}
		out = append(out, DeadLetterTopic{t.Name, t.ID, t.Deleted, command})
	}
	return out, err
}
