// Package catalog has the values, the state and the rules of the schema registry. A rule takes the State and a
// request, and returns Changes. Nothing here does I/O or checks permissions.
//
// JSON names are those of Confluent's REST API. Values that a State holds or returns must not be modified.
package catalog

import (
	"fmt"

	"varve/internal/registry/schema"
)

// Latest stands for the highest version of a subject.
const Latest int32 = -1

// Content is what identifies a schema.
type Content struct {
	Type       schema.Type        `json:"schemaType,omitempty"` // in a request, empty means Avro
	References []schema.Reference `json:"references,omitempty"`
	Metadata   *Metadata          `json:"metadata,omitempty"`
	RuleSet    *RuleSet           `json:"ruleSet,omitempty"`
	Text       string             `json:"schema"`
}

// A Schema is what an id means in a context. It never changes, and is never removed.
type Schema struct {
	Context string `json:"context"`
	ID      int32  `json:"id"`
	GUID    string `json:"guid"`
	Content
	// Targets has the schema of each reference. After a permanent deletion, its subject and version may mean another.
	Targets []SchemaKey `json:"targets,omitempty"`
	// Normalized is the hash of the normalized text, by which look-ups find the schema without parsing it.
	Normalized string `json:"normalized,omitempty"`
	// Inlined is the hash of the text with its references written out, if the format has such a form.
	Inlined string `json:"inlined,omitempty"`
	// Imported means that another registry has printed the text.
	Imported bool `json:"imported,omitempty"`
	// Opaque means that the text could not be parsed when it was imported. It is served, and found by its exact text.
	Opaque bool `json:"opaque,omitempty"`
}

// A SchemaKey names a Schema.
type SchemaKey struct {
	Context string `json:"context"`
	ID      int32  `json:"id"`
}

// Key returns the context and the id.
func (s *Schema) Key() SchemaKey { return SchemaKey{s.Context, s.ID} }

// Deletion says how a version is deleted.
type Deletion string

// The stages of deletion.
const (
	Live      Deletion = ""
	Soft      Deletion = "soft"
	Permanent Deletion = "permanent"
)

// A Version gives a number in a subject to a schema of the subject's context.
type Version struct {
	Subject string   `json:"subject"` // as ParseSubject returns it
	Version int32    `json:"version"`
	ID      int32    `json:"id"`
	Deleted Deletion `json:"deleted,omitempty"`
}

// An Entry is a version with its schema.
type Entry struct {
	Subject string `json:"subject,omitempty"`
	Version int32  `json:"version,omitempty"`
	ID      int32  `json:"id"`
	GUID    string `json:"guid"`
	Content
	Deleted bool `json:"deleted,omitempty"` // softly
}

// Key names the entry's schema.
func (e Entry) Key() SchemaKey { return SchemaKey{ContextOf(e.Subject), e.ID} }

// A Request is a schema to register, look up or check.
type Request struct {
	Content
	ID        int32  `json:"id,omitempty"`      // if positive, needs the mode IMPORT
	Version   int32  `json:"version,omitempty"` // if positive, must be the next one, except in the mode IMPORT
	GUID      string `json:"guid,omitempty"`    // counts only in the mode IMPORT
	Normalize bool   `json:"-"`
	// AllowOpaque imports a text even if it cannot be parsed.
	AllowOpaque bool `json:"allowOpaque,omitempty"`
	// MinID returns the id above which that of a new version must lie. It may be nil, and is not called for a repeat.
	MinID func() int32 `json:"-"`
}

// A Filter selects subjects or versions.
type Filter struct {
	// Prefix of subjects. Without a context it means the default one; AllContexts before it means all.
	Prefix      string
	Deleted     bool // includes what is soft-deleted
	DeletedOnly bool
	LatestOnly  bool // of each subject
}

// A Change is one effect of a request. Exactly one field is set. It replaces the earlier Change with the same Key.
// Its JSON is a stored format.
type Change struct {
	Schema  *Schema       `json:"schema,omitempty"`
	Version *Version      `json:"version,omitempty"` // new or deleted
	Config  *ConfigChange `json:"config,omitempty"`
	Mode    *ModeChange   `json:"mode,omitempty"`
	Floor   *SchemaKey    `json:"floor,omitempty"` // new ids of its context are higher
}

// A ConfigChange replaces the config of a scope.
type ConfigChange struct {
	Scope  string  `json:"scope"`            // as ParseScope returns it
	Config *Config `json:"config,omitempty"` // nil deletes
}

// A ModeChange replaces the mode of a scope.
type ModeChange struct {
	Scope string `json:"scope"`          // as ParseScope returns it
	Mode  Mode   `json:"mode,omitempty"` // empty deletes
}

// Key names what the change sets. The last Change of each key, applied in their order, make the same State as all.
func (c Change) Key() string {
	switch {
	case c.Schema != nil:
		return fmt.Sprintf("schema/%d/%s", c.Schema.ID, c.Schema.Context)
	case c.Version != nil:
		return fmt.Sprintf("version/%d/%d/%s", c.Version.Version, c.Version.ID, c.Version.Subject)
	case c.Config != nil:
		return "config/" + c.Config.Scope
	case c.Mode != nil:
		return "mode/" + c.Mode.Scope
	case c.Floor != nil:
		return "floor/" + c.Floor.Context
	}
	return ""
}

// Level is a compatibility level.
type Level string

// The compatibility levels.
const (
	None               Level = "NONE"
	Backward           Level = "BACKWARD"
	BackwardTransitive Level = "BACKWARD_TRANSITIVE"
	Forward            Level = "FORWARD"
	ForwardTransitive  Level = "FORWARD_TRANSITIVE"
	Full               Level = "FULL"
	FullTransitive     Level = "FULL_TRANSITIVE"
)

// Levels are all compatibility levels.
var Levels = []Level{None, Backward, BackwardTransitive, Forward, ForwardTransitive, Full, FullTransitive}

// Mode says which writes a scope accepts.
type Mode string

// The modes.
const (
	ReadWrite        Mode = "READWRITE"
	ReadOnly         Mode = "READONLY"
	ReadOnlyOverride Mode = "READONLY_OVERRIDE" // also overrides the modes of narrower scopes
	Import           Mode = "IMPORT"
)

// Modes are all modes.
var Modes = []Mode{ReadWrite, ReadOnly, ReadOnlyOverride, Import}

// Config is the configuration of a scope. Zero fields are not set.
type Config struct {
	Alias            *string       `json:"alias,omitempty"` // in an update, a pointer to "" removes it
	Normalize        *bool         `json:"normalize,omitempty"`
	ValidateFields   *bool         `json:"validateFields,omitempty"`
	ValidateRules    *bool         `json:"validateRules,omitempty"`
	Level            Level         `json:"compatibilityLevel,omitempty"`
	Policy           schema.Policy `json:"compatibilityPolicy,omitempty"`
	Group            *string       `json:"compatibilityGroup,omitempty"` // a property of Metadata; removed like Alias
	DefaultMetadata  *Metadata     `json:"defaultMetadata,omitempty"`
	OverrideMetadata *Metadata     `json:"overrideMetadata,omitempty"`
	DefaultRuleSet   *RuleSet      `json:"defaultRuleSet,omitempty"`
	OverrideRuleSet  *RuleSet      `json:"overrideRuleSet,omitempty"`
}

// Metadata annotates a schema.
type Metadata struct {
	Tags       map[string][]string `json:"tags,omitempty"`
	Properties map[string]string   `json:"properties,omitempty"`
	Sensitive  []string            `json:"sensitive,omitempty"`
}

// A RuleSet has the rules that clients run on records. The registry only stores them.
type RuleSet struct {
	MigrationRules []Rule `json:"migrationRules,omitempty"`
	DomainRules    []Rule `json:"domainRules,omitempty"`
	EncodingRules  []Rule `json:"encodingRules,omitempty"`
	EnableAt       string `json:"enableAt,omitempty"`
}

// A Rule is a condition or a transformation.
type Rule struct {
	Name      string            `json:"name"`
	Doc       string            `json:"doc,omitempty"`
	Kind      string            `json:"kind,omitempty"`
	Mode      string            `json:"mode,omitempty"`
	Type      string            `json:"type,omitempty"`
	Tags      []string          `json:"tags,omitempty"`
	Params    map[string]string `json:"params,omitempty"`
	Expr      string            `json:"expr,omitempty"`
	OnSuccess string            `json:"onSuccess,omitempty"`
	OnFailure string            `json:"onFailure,omitempty"`
	Disabled  bool              `json:"disabled"`
}
