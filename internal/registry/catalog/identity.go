package catalog

import (
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"maps"
	"slices"
	"strings"

	"github.com/google/uuid"

	"varve/internal/registry/schema"
)

func hashText(text string) string {
	sum := sha256.Sum256([]byte(text))
	return base64.RawURLEncoding.EncodeToString(sum[:18])
}

// digest returns the guid that Confluent's registry gives to the content.
func (c Content) digest() uuid.UUID {
	data := []byte(c.Text)
	add := func(parts ...string) { data = append(data, strings.Join(parts, "")...) }
	addMap := func(m map[string]string) {
		for _, key := range slices.Sorted(maps.Keys(m)) {
			add(key, m[key])
		}
	}
	for _, ref := range c.References {
		add(ref.Name, ref.Subject)
		data = binary.BigEndian.AppendUint32(data, uint32(ref.Version))
	}
	if m := c.Metadata; m != nil {
		add("\x01")
		for _, path := range slices.Sorted(maps.Keys(m.Tags)) {
			add(path, strings.Join(m.Tags[path], ""))
		}
		addMap(m.Properties)
		add(m.Sensitive...)
	}
	if c.RuleSet != nil {
		add("\x01")
		for _, r := range c.RuleSet.all() {
			add(r.Name, r.Doc, r.Kind, r.Mode, r.Type, strings.Join(r.Tags, ""))
			addMap(r.Params)
			add(r.Expr, r.OnSuccess, r.OnFailure)
			if r.Disabled {
				add("\x01")
			}
		}
		add(c.RuleSet.EnableAt)
	}
	return md5.Sum(data)
}

// newGUID returns the digest of a schema, unless that means another schema already: it covers neither the format nor
// what the references resolve to, and MD5 has collisions.
func (s *State) newGUID(sc *Schema) string {
	sameGUID := func(a, b SchemaKey) bool {
		x, y := s.Schema(a), s.Schema(b)
		return x != nil && y != nil && x.GUID == y.GUID
	}
	for guid := sc.digest(); ; guid = md5.Sum(guid[:]) {
		holders := get(s, s.byGUID, guid.String())
		if len(holders) == 0 {
			return guid.String()
		}
		if h := holders[0]; h.Text == sc.Text && sameAnnotations(h.Content, sc.Content) &&
			slices.EqualFunc(h.Targets, sc.Targets, sameGUID) {
			return guid.String()
		}
	}
}

// sameAnnotations compares all but text and references.
func sameAnnotations(a, b Content) bool {
	if a.Metadata != nil && b.Metadata != nil && !maps.Equal(a.Metadata.Properties, b.Metadata.Properties) {
		return false // the usual difference among many schemas of one text, found without encoding
	}
	return a.Type == b.Type && encode(a.Metadata) == encode(b.Metadata) && encode(a.RuleSet) == encode(b.RuleSet)
}

// sameReferences compares references in any order, by what they resolve to.
func sameReferences(a, b *Schema) bool {
	targets := func(sc *Schema) map[schema.Reference]SchemaKey {
		m := map[schema.Reference]SchemaKey{}
		for i, key := range sc.Targets {
			ref := sc.References[i]
			ref.Subject = Qualify(sc.Context, ref.Subject)
			m[ref] = key
		}
		return m
	}
	return maps.Equal(targets(a), targets(b))
}

// similar returns the schemas of the draft's context that may equal it, without parsing any.
func (d *draft) similar() []*Schema {
	s := d.state
	found := slices.Concat(get(s, s.byHash, d.Normalized), get(s, s.byGUID, d.digest().String()))
	if d.reprinted != d.Normalized {
		found = append(found, get(s, s.byHash, d.reprinted)...)
	}
	return slices.DeleteFunc(found, func(sc *Schema) bool { return sc.Context != d.Context })
}

// sameDefinition compares text and references with those of a stored schema. anyLayout also accepts a Protobuf schema
// with its declarations in another order, as clients print them differently. Normalizing keeps message indexes.
func (d *draft) sameDefinition(sc *Schema, anyLayout bool) (bool, error) {
	switch {
	case !sameReferences(&d.Schema, sc):
		return false, nil
	case sc.Text == d.Text:
		return true, nil
	case sc.Opaque || d.Opaque:
		return sc.Text == d.request.Text, nil
	case anyLayout:
		return sc.Normalized == d.Normalized, nil
	case !sc.Imported:
		return !d.request.Normalize && (sc.Text == d.request.Text || sc.Text == d.parsed.Text()), nil
	case d.request.Normalize:
		return sc.Normalized == d.Normalized, nil
	}
	parsed, err := d.env.Parsed(sc)
	return err == nil && parsed.Text() == d.parsed.Text(), err
}

// preferSameLayout returns what find finds. Earlier releases gave each layout its own id, which it has to keep.
func preferSameLayout[T comparable](d *draft, find func(anyLayout bool) (T, error)) (T, error) {
	var none T
	if found, err := find(false); err != nil || found != none || d.Type != schema.Protobuf || d.request.ID > 0 {
		return found, err
	}
	return find(true)
}

func (d *draft) equals(sc *Schema, anyLayout bool) (bool, error) {
	if !sameAnnotations(d.Content, sc.Content) {
		return false, nil
	}
	return d.sameDefinition(sc, anyLayout)
}

// findVersion returns the highest version of the subject that the draft stands for, or the zero Version.
func (d *draft) findVersion(deleted bool) (Version, error) {
	return preferSameLayout(d, func(anyLayout bool) (Version, error) { return d.highestVersion(deleted, anyLayout) })
}

func (d *draft) highestVersion(deleted, anyLayout bool) (Version, error) {
	var best Version
	for _, sc := range d.similar() {
		versions, _ := d.state.Uses(d.subject, sc.ID)
		versions = slices.DeleteFunc(versions, func(v Version) bool {
			return v.Version <= best.Version || v.Deleted != Live && !deleted ||
				d.request.Version > 0 && v.Version != d.request.Version
		})
		if len(versions) == 0 || d.request.ID > 0 && sc.ID != d.request.ID {
			continue
		}
		sent, stored := d.Content, sc.Content
		if number := sent.Metadata.property(versionProperty); number == "" || number == "0" {
			sent.Metadata, stored.Metadata = sent.Metadata.withoutVersion(), stored.Metadata.withoutVersion()
		}
		if !sameAnnotations(sent, stored) {
			continue
		}
		same, err := d.sameDefinition(sc, anyLayout)
		if err != nil {
			return Version{}, err
		}
		// Java's generated Avro classes carry their schema with the references written out.
		if same || len(d.References) == 0 && sc.Inlined == d.reprinted {
			best = versions[len(versions)-1]
		}
	}
	return best, nil
}

// findSchema returns the equal schema with the lowest id above minID that is not permanently deleted, or nil.
func (d *draft) findSchema() (*Schema, error) { return preferSameLayout(d, d.lowestSchema) }

func (d *draft) lowestSchema(anyLayout bool) (*Schema, error) {
	var best *Schema
	for _, sc := range d.similar() {
		if sc.ID <= d.minID || best != nil && best.ID <= sc.ID {
			continue
		}
		same, err := d.equals(sc, anyLayout)
		if err != nil {
			return nil, err
		}
		if same && d.state.inUse(sc.Key(), Soft) {
			best = sc
		}
	}
	return best, nil
}
