package mirrorstate

import (
	"time"

	"varve/metadata"
)

// LinkSchemas says where a link keeps the schemas of its source.
type LinkSchemas struct{}

// TopicSchemas says where the schemas of a mirror topic's records are. It outlives the link.
type TopicSchemas struct{}

// ImportsSchemas reports whether the link follows its source's registry.
func (l *Link) ImportsSchemas() bool { return l.Schemas }

// SchemasOfTopics returns what the link's topics note in their Origin.
func (l *Link) SchemasOfTopics() TopicSchemas { return TopicSchemas{} }

// SchemaLink returns the link that fills the registry, or nil.
func SchemaLink(im *metadata.Image) *Link {
	for name := range im.BrokerConfigs[StoreID] {
		if l := LinkOf(im, name); l.Schemas && l.InUse(Topics(im)[name]) {
			return l
		}
	}
	return nil
}

// A SchemaReport is about the last import of a link's schemas.
type SchemaReport struct {
	Began   time.Time `json:"began"` // zero if it has failed
	Problem string    `json:"problem"`
}
