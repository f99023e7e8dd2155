package catalog

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"unicode/utf8"

	"varve/internal/registry/schema"
)

// Env does for the rules what is slow or depends on the caller. They return an *Error of it as it is.
type Env interface {
	// Parse parses the schema of a request.
	Parse(schema.Source) (schema.Schema, error)
	// Parsed parses a stored schema.
	Parsed(*Schema) (schema.Schema, error)
	// Compare returns why the reader cannot read the writer's data.
	Compare(Comparison) ([]schema.Incompatibility, error)
	// AuthorizeReference fails if the caller may not read a subject.
	AuthorizeReference(subject string) error
}

// A Comparison is one step of a compatibility check.
type Comparison struct {
	New      schema.Schema
	Old      *Schema
	Backward bool // New is the reader
	Policy   schema.Policy
}

// A draft is the schema of a request: resolved, parsed and reprinted, but without an id.
type draft struct {
	Schema
	state     *State
	env       Env
	subject   string
	config    Config
	request   Request
	previous  Content       // of the latest live version
	parsed    schema.Schema // nil if it is Opaque
	reprinted string        // the hash of parsed.Text()
	minID     int32         // the result of request.MinID
	strictErr error         // why it may only be looked up or imported
}

func newDraft(s *State, env Env, subject string, r Request) (*draft, error) {
	d := &draft{state: s, env: env, subject: subject, config: s.effectiveConfig(subject)}
	if v, ok := s.latest(subject, false); ok {
		d.previous = s.Entry(v).Content
	}
	if strings.TrimSpace(r.Text) == "" && r.ID <= 0 && (r.Metadata != nil || r.RuleSet != nil) {
		r.Type, r.Text, r.References = d.previous.Type, d.previous.Text, d.previous.References
	}
	r.Type = cmp.Or(r.Type, schema.Avro)
	r.Normalize = r.ID <= 0 && (r.Normalize || d.config.Normalize != nil && *d.config.Normalize)
	if err := r.validate(); err != nil {
		return nil, err
	}
	if r.Normalize {
		r.References = slices.Compact(slices.SortedFunc(slices.Values(r.References),
			func(a, b schema.Reference) int {
				return cmp.Or(cmp.Compare(a.Subject, b.Subject), cmp.Compare(a.Version, b.Version),
					cmp.Compare(a.Name, b.Name))
			}))
	}
	r.Metadata, r.RuleSet = mergeMetadata(r.Metadata), mergeRuleSets(r.RuleSet)
	d.request, d.Schema = r, Schema{Context: ContextOf(subject), Content: r.Content}
	if err := s.resolve(&d.Schema, env.AuthorizeReference); err != nil {
		return nil, err
	}
	return d, d.parse()
}

func (c Content) validate() error {
	switch {
	case c.Type != schema.Avro && c.Type != schema.Protobuf && c.Type != schema.JSON:
		return Errorf(InvalidSchema, "Invalid schema type %.40q: use AVRO, PROTOBUF or JSON", c.Type)
	case len(c.Text) > schema.MaxBytes:
		return Errorf(TooLarge, "The schema has %d bytes; the limit is %d", len(c.Text), schema.MaxBytes)
	case strings.TrimSpace(c.Text) == "":
		return Errorf(InvalidSchema, "Invalid schema: it is empty")
	case !utf8.ValidString(c.Text):
		return Errorf(InvalidSchema, "Invalid schema: it is not UTF-8")
	case len(encode(c.Metadata))+len(encode(c.RuleSet)) > MaxMetadataBytes:
		return Errorf(TooLarge, "The metadata and rules exceed the limit of %d bytes", MaxMetadataBytes)
	}
	return nil
}

func (d *draft) parse() error {
	src, err := d.state.AuthorizedSource(&d.Schema, d.env.AuthorizeReference)
	if err != nil {
		return err
	}
	strict := src
	strict.Lenient = d.request.ID > 0
	if d.parsed, err = d.env.Parse(strict); err != nil {
		if d.strictErr = parseError(err); strict.Lenient || CodeOf(d.strictErr) != InvalidSchema {
			return d.keepOpaque(d.strictErr)
		}
		if d.parsed, err = d.env.Parse(src); err != nil {
			return d.keepOpaque(parseError(err))
		}
	}
	d.Text = d.parsed.Text()
	normalized := d.parsed.Normalized()
	d.reprinted, d.Normalized = hashText(d.Text), hashText(normalized)
	if d.request.Normalize {
		d.Text = normalized
	}
	if p, ok := d.parsed.(interface{ Inlined() string }); ok && len(d.References) > 0 {
		d.Inlined = hashText(p.Inlined())
	}
	return nil
}

func parseError(err error) error {
	switch {
	case CodeOf(err) != 0:
		return err
	case errors.Is(err, schema.ErrTooLarge):
		return Errorf(TooLarge, "Invalid schema: %.2000v", err)
	}
	return Errorf(InvalidSchema, "Invalid schema: %.2000v", err)
}

// inherit takes missing metadata and rules from the previous version, and adds the config's defaults and overrides.
func (d *draft) inherit() {
	c := d.config
	d.Metadata = mergeMetadata(c.DefaultMetadata, cmp.Or(d.request.Metadata, d.previous.Metadata.withoutVersion()),
		c.OverrideMetadata)
	d.RuleSet = mergeRuleSets(c.DefaultRuleSet, cmp.Or(d.request.RuleSet, d.previous.RuleSet), c.OverrideRuleSet)
}

// existing returns the version that has the draft after inherit, which it calls, or the zero Version. With asSent,
// one that has it without what it inherits comes first.
func (d *draft) existing(asSent, deleted bool) (Version, error) {
	if asSent {
		if v, err := d.findVersion(deleted); err != nil || v.Version > 0 {
			d.inherit()
			return v, err
		}
	}
	d.inherit()
	return d.findVersion(deleted)
}

// repeated returns the version that a registration of the draft repeats, or the zero Version.
func (d *draft) repeated() (Version, error) {
	c := d.config
	v, err := d.existing(cmp.Or(c.DefaultMetadata, c.OverrideMetadata) == nil &&
		cmp.Or(c.DefaultRuleSet, c.OverrideRuleSet) == nil, false)
	if latest, _ := d.state.latest(d.subject, false); d.request.Version == Latest && v != latest {
		return Version{}, err
	}
	return v, err
}
