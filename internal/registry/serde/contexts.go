package serde

import (
	"cmp"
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
	settings, err := topicSettings(ctx, kafka, topic, config.SchemaContext)
	if err != nil {
		return "", err
	}
	return inContext(settings, field.Subject(topic)), nil
}

// TopicDeclaration returns the schema that a topic's settings declare. It is zero if the topic does not exist or the
// caller may not read its settings.
func TopicDeclaration(ctx context.Context, kafka kmsg.Requestor, topic string) (Declaration, error) {
	settings, err := topicSettings(ctx, kafka, topic, config.SchemaContext, config.TableSubject, config.TableMessage)
	if settings[config.TableSubject] == "" {
		return Declaration{}, err
	}
	return Declaration{inContext(settings, settings[config.TableSubject]), settings[config.TableMessage]}, nil
}

func inContext(settings map[string]string, subject string) string {
	named := config.ParseSchemaContext(settings[config.SchemaContext])
	return catalog.Qualify(cmp.Or(named, catalog.DefaultContext), subject)
}

func topicSettings(ctx context.Context, kafka kmsg.Requestor, topic string,
	names ...string) (map[string]string, error) {
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic,
		ResourceName: topic, ConfigNames: names}}
	resp, err := req.RequestWith(ctx, kafka)
	if err != nil {
		return nil, fmt.Errorf("reading the settings of topic %s: %w", topic, err)
	}

	settings := map[string]string{}
	for _, resource := range resp.Resources {
		for _, c := range resource.Configs {
			if c.Value != nil {
				settings[c.Name] = *c.Value
			}
		}
	}
	return settings, nil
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
