package clusterfile

import (
	"cmp"
	"strconv"

	"go.yaml.in/yaml/v3"

	"varve/internal/registry/catalog"
	"varve/internal/registry/schema"
)

// OfSchema is the Kind of steps about a subject. Plan returns none: they need the schema registry.
const OfSchema Kind = "schema"

// A Schema is an entry under schemas.
type Schema struct {
	Entry
	Subject string
	// At most one of Text and File is set. Whoever applies the file decides whether File may be opened.
	Text, File    string
	Type          string // AVRO, PROTOBUF or JSON
	References    []SchemaReference
	Compatibility string // empty: as it is
}

// A SchemaReference says which version a name in a schema stands for.
type SchemaReference struct {
	Name, Subject string
	Version       int // 0: the one that the file gives the subject, or else the latest
}

func (p *parser) schema(n *yaml.Node) {
	fields, isSound := p.fields(n, "a schema", "subject", "schema", "file", "type", "references", "compatibility",
		"delete")
	if !isSound {
		return
	}
	s := Schema{Entry: p.entry(n, fields, "schema", "file", "type", "references", "compatibility"),
		Text: p.text(fields["schema"], "schema"), File: p.text(fields["file"], "file")}

	var err error
	if fields["subject"] == nil {
		p.note(n.Line, "this schema has no subject: add subject: TOPIC-value")
	} else if s.Subject, err = catalog.ParseSubject(p.text(fields["subject"], "subject")); err != nil {
		p.note(fields["subject"].Line, "%v", err)
	} else {
		p.once(n.Line, "subject "+s.Subject)
	}

	kind, err := catalog.TypeOf(p.text(fields["type"], "type"), s.File)
	s.Type = string(cmp.Or(kind, schema.Avro))
	switch {
	case err != nil:
		p.note(fields["type"].Line, "%v", err)
	case fields["schema"] != nil && fields["file"] != nil:
		p.note(n.Line, "this entry has both schema and file: keep one of them")
	case s.Delete || cmp.Or(fields["schema"], fields["file"]) != nil:
	case fields["compatibility"] == nil || cmp.Or(fields["type"], fields["references"]) != nil:
		p.note(n.Line, "this entry has no schema: add file: PATH or schema: TEXT")
	}

	if text := p.text(fields["compatibility"], "compatibility"); text != "" {
		level, err := catalog.OneOf(text, catalog.Levels)
		if err != nil {
			p.note(fields["compatibility"].Line, "compatibility: %v", err)
		}
		s.Compatibility = string(level)
	}
	for _, reference := range p.list(fields["references"], "references") {
		s.References = append(s.References, p.schemaReference(reference))
	}
	p.file.Schemas = append(p.file.Schemas, s)
}

func (p *parser) schemaReference(n *yaml.Node) SchemaReference {
	fields, isSound := p.fields(n, "a reference", "name", "subject", "version")
	if isSound && (fields["name"] == nil || fields["subject"] == nil) {
		p.note(n.Line, "a reference needs a name, as the schema uses it, and a subject")
	}
	text := p.text(fields["version"], "version")
	version, err := strconv.ParseInt(text, 10, 32)
	if text != "" && (err != nil || version < 1) {
		p.note(fields["version"].Line, "version: %s: take a number from 1, or leave it out for the latest", text)
	}
	return SchemaReference{p.text(fields["name"], "name"), p.text(fields["subject"], "subject"), int(version)}
}
