// Package work has what a broker's jobs for tables share: their topics, memory, rate limit and temporary files.
package work

import (
	"varve/internal/config"
	"varve/internal/config/feature"
	"varve/internal/table"
	"varve/metadata"
)

// A Topic has a table, or is about to get one.
type Topic struct {
	*metadata.Topic
	Config *config.Topic
}

// Topics lists the topics whose settings ask for a table, in no order. Deleted topics that can be restored are
// among them.
func Topics(im *metadata.Image, b *config.Broker) (topics []Topic) {
	if b.BucketURL == "" || im.CheckLevel(feature.Tables) != nil {
		return nil
	}
	for _, t := range im.Topics {
		enabled := b.TopicValue(t.Configs, config.TableEnable) == "true" || t.Configs[config.TableLatest] == "true"
		if enabled && !t.IsInternal() {
			topics = append(topics, Topic{t, b.Topic(t.Configs)})
		}
	}
	return topics
}

// Decoding returns that of a table which is begun with these settings.
func Decoding(s config.Table) table.Decoding {
	return table.Decoding{Infer: s.Infer, Subject: s.Subject, Message: s.Message}
}
