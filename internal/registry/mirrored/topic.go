// Package mirrored has the rules by which the registry keeps the schema ids of mirrors apart: where the ids in a
// topic's records resolve, and who may register what. They are pure functions of the metadata and the registry's state.
package mirrored

import (
	"cmp"

	"varve/internal/cluster/mirrorstate"
	"varve/internal/config"
	"varve/internal/registry/catalog"
	"varve/metadata"
)

// A Topic says how the ids in the records of a topic resolve. It is zero unless they come from a mirror's source.
type Topic struct {
	// Context has the source's ids. It is empty if they are Unknown.
	Context string
	// Original is the name by which its subjects go. A fork or a renamed copy has another itself.
	Original string
	// Unknown says that the source's schemas are not imported.
	Unknown bool
}

// TopicOf returns the Topic of t, which may be nil.
//
// The setting config.SchemaContext names a context of the source's registry. If that is not imported, the setting is
// how a user says where its schemas are.
func TopicOf(t *metadata.Topic) Topic {
	origin, ok := mirrorstate.OriginOf(t)
	if !ok {
		return Topic{}
	}

	root, original := origin.SchemaContext, origin.SubjectPrefix+origin.Source
	named := config.ParseSchemaContext(t.Configs[config.SchemaContext])
	switch {
	case origin.SchemasUnknown && named == "":
		return Topic{Original: original, Unknown: true}
	case root == "":
		return Topic{}
	case named != "" && catalog.RootOf(named) == root: // a tool has written back what DescribeConfigs says
		return Topic{Context: named, Original: original}
	}
	return Topic{Context: catalog.Below(root, cmp.Or(named, catalog.DefaultContext)), Original: original}
}

// NamedContext returns what takes the place of the topic's setting config.SchemaContext, or nothing if that holds.
func (t Topic) NamedContext() string {
	if t.Context == catalog.DefaultContext {
		return ""
	}
	return t.Context
}

// TopicOfSubject returns the Topic of T for the subjects T-key and T-value, unless they name another context.
func TopicOfSubject(im *metadata.Image, subject string) Topic {
	name, _, ok := catalog.CutField(subject)
	if !ok {
		return Topic{}
	}
	t := TopicOf(im.ByName[name])
	if catalog.IsQualified(subject) && catalog.ContextOf(subject) != cmp.Or(t.Context, catalog.DefaultContext) {
		return Topic{}
	}
	return t
}

// Qualify puts a subject of the topic into the topic's context.
func (t Topic) Qualify(subject string) string {
	if t.NamedContext() == "" {
		return subject
	}
	return catalog.Qualify(t.Context, subject)
}

// SubjectOfID returns the subject for catalog.State.ByID, given the topic's own one for keys or values.
func (t Topic) SubjectOfID(state *catalog.State, subject string, id int32) string {
	subject = t.Qualify(subject)
	name, suffix, ok := catalog.CutField(subject)
	if !ok || t.Original == "" || t.Original == name {
		return subject
	}
	if _, own := state.Uses(state.ResolveAlias(subject), id); own {
		return subject
	}
	return catalog.Qualify(catalog.ContextOf(subject), t.Original+suffix)
}

// ResolveID is SubjectOfID without aliases. It fails if the id may mean another schema in the topic's records.
func (t Topic) ResolveID(state *catalog.State, subject string, id int32) (string, error) {
	subject = t.SubjectOfID(state, subject, id)
	if err := t.CheckKnown(state, subject, id); err != nil {
		return "", err
	}
	subject = state.ResolveAlias(subject)
	return subject, state.CheckReuse(id, subject)
}

// CheckKnown fails if an id may be one of a source whose schemas are not imported. subject is from SubjectOfID.
func (t Topic) CheckKnown(state *catalog.State, subject string, id int32) error {
	if !t.Unknown {
		return nil
	}

	// MinLocalID has given such an id to what was registered for the topic here.
	subject = state.ResolveAlias(subject)
	_, own := state.Uses(subject, id)
	sc := state.Schema(catalog.SchemaKey{Context: catalog.ContextOf(subject), ID: id})
	if own && id > localIDStep && sc != nil && !sc.Imported {
		return nil
	}
	return catalog.Errorf(catalog.UnusableID, "The records come from a mirror that has not imported its source's "+
		"schemas: add schema.registry.url to its client file, or name their context in the topic setting %s; "+
		"then rebuild tables", config.SchemaContext)
}
