package mirrorstate

import "time"

// LinkSchemas says where a link keeps the schemas of its source. It is zero below feature.MirrorContexts, and in the
// links from that time. Those import only with the option Schemas, and into the default context.
type LinkSchemas struct {
	SchemaImport SchemaImport `json:"schema_import,omitempty"`
	// SchemaContext is the registry context that has the source's ids, such as "." or ".varve.mirror.prod". The first
	// import sets it for good.
	SchemaContext string `json:"schema_context,omitempty"`
}

// A SchemaImport says whether a link's client file names a registry.
type SchemaImport string

// The values, beside the empty one of older links.
const (
	ImportOn  SchemaImport = "on"
	ImportOff SchemaImport = "off"
)

// TopicSchemas says where the schemas of a mirror topic's records are. It outlives the link, and forks inherit it. If
// it is zero, ids resolve as in any other topic.
type TopicSchemas struct {
	SchemaContext  string `json:"schema_context,omitempty"`  // the link's
	SubjectPrefix  string `json:"subject_prefix,omitempty"`  // the link's Prefix, which its subjects have too
	SchemasUnknown bool   `json:"schemas_unknown,omitempty"` // the link has never imported
}

// ImportsSchemas reports whether the link follows its source's registry.
func (l *Link) ImportsSchemas() bool { return l.Schemas || l.SchemaImport == ImportOn }

// SchemasOfTopics returns what the link's topics note in their Origin.
func (l *Link) SchemasOfTopics() TopicSchemas {
	if l.SchemaImport == "" {
		return TopicSchemas{}
	}
	return TopicSchemas{SchemaContext: l.SchemaContext, SubjectPrefix: l.Prefix, SchemasUnknown: l.SchemaContext == ""}
}

// A SchemaReport is about the last import of a link's schemas.
type SchemaReport struct {
	Began   time.Time `json:"began"`   // zero if it has failed as a whole
	Problem string    `json:"problem"` // also of single subjects
	Next    time.Time `json:"next,omitzero"`
	// Lacking has the topics that need a subject with a problem, by their names at the source.
	Lacking map[string]SchemaProblem `json:"lacking,omitempty"`
}

// A SchemaProblem says why a topic lacks a schema.
type SchemaProblem struct {
	Text      string `json:"text"`
	Temporary bool   `json:"temporary,omitempty"` // the next import may succeed
}
