package serde

import (
	"context"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/config"
	"varve/internal/registry/catalog"
	"varve/internal/registry/schema"
)

// TopicSubject returns the subject of a topic's field, in the context that the topic's settings name. It has no
// context if the topic does not exist or the caller may not read its settings.
func TopicSubject(ctx context.Context, kafka kmsg.Requestor, topic string, field Field) (string, error) {
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic,
		ResourceName: topic, ConfigNames: []string{config.SchemaContext}}}
	resp, err := req.RequestWith(ctx, kafka)
	if err != nil {
		return "", fmt.Errorf("reading the settings of topic %s: %w", topic, err)
	}
	for _, resource := range resp.Resources {
		for _, c := range resource.Configs {
			if c.Name == config.SchemaContext && c.Value != nil && config.ParseSchemaContext(*c.Value) != "" {
				return catalog.Qualify(config.ParseSchemaContext(*c.Value), field.Subject(topic)), nil
			}
		}
	}
	return field.Subject(topic), nil
}

// WithTopicContexts returns a Resolver for a Decoder that looks ids up in the context that their topic names.
func WithTopicContexts(r Resolver, kafka kmsg.Requestor) Resolver { return topicContexts{r, kafka} }

type topicContexts struct {
	Resolver
	kafka kmsg.Requestor
}

// SchemaByID implements Resolver.
func (t topicContexts) SchemaByID(ctx context.Context, id int32, subject string) (_ schema.Source, err error) {
	if i := strings.LastIndexByte(subject, '-'); i > 0 {
		if subject, err = TopicSubject(ctx, t.kafka, subject[:i], Field(subject[i+1:])); err != nil {
			return schema.Source{}, err
		}
	}
	return t.Resolver.SchemaByID(ctx, id, subject)
}
