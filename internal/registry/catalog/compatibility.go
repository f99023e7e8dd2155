package catalog

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"strings"
)

// maxMessages bounds the reasons that one comparison reports.
const maxMessages = 50

// CheckCompatibility returns why a schema is incompatible with a version, or with number 0, with those that the
// subject's level names.
func CheckCompatibility(s *State, env Env, subject string, number int32, r Request) ([]string, error) {
	against := s.newestFirst(subject, Filter{})
	if number != 0 {
		switch v, err := s.Version(subject, number, false); {
		case err == nil:
			against = slices.Values([]Version{v})
		case !IsNotFound(err):
			return nil, err
		case number != Latest: // everything is compatible with the latest version of a new subject
			return nil, Errorf(VersionNotFound, "Version %d not found.", number)
		}
	}
	r.ID, r.Version = 0, 0
	d, err := newDraft(s, env, subject, r)
	if err != nil {
		return nil, err
	}
	v, err := d.repeated()
	if err == nil && v.Version == 0 {
		err = d.validateNew()
	}
	if err != nil {
		return nil, err
	}
	return d.incompatibilities(against)
}

// incompatibilities returns the messages about the first of the versions, newest first, that the level rules out.
func (d *draft) incompatibilities(versions iter.Seq[Version]) ([]string, error) {
	if messages := d.checkReservedFields(); len(messages) > 0 || d.config.Level == None {
		return messages, nil
	}
	base, transitive := strings.CutSuffix(string(d.config.Level), "_TRANSITIVE")
	for v := range versions {
		old := d.state.Schema(v.schemaKey())
		if old == nil {
			return nil, Errorf(StoreFailed, "The schema of version %d is missing from the store", v.Version)
		}
		if group := d.config.Group; group != nil && old.Metadata.property(*group) != d.Metadata.property(*group) {
			continue
		}
		if messages, err := d.compare(old, v.Version, Level(base)); err != nil || len(messages) > 0 || !transitive {
			return messages, err
		}
	}
	return nil, nil
}

func (d *draft) compare(old *Schema, number int32, level Level) ([]string, error) {
	if old.Type != d.Type {
		return []string{fmt.Sprintf("SCHEMA_TYPE_CHANGED at /: version %d is %s, and the new schema is %s (%s)",
			number, old.Type, d.Type, d.config.Level)}, nil
	}
	if old.Opaque && old.Text == d.Text {
		return nil, nil
	}
	if old.Opaque {
		return []string{fmt.Sprintf("SCHEMA_NOT_PARSED at /: version %d was imported as text, and cannot be compared: "+
			"soft-delete it, or lower the level (%s)", number, d.config.Level)}, nil
	}
	if d.Opaque {
		return nil, d.strictErr
	}

	var messages []string
	for _, direction := range []Level{Backward, Forward} {
		if level != direction && level != Full {
			continue
		}
		found, err := d.env.Compare(Comparison{d.parsed, old, direction == Backward, d.config.Policy})
		if err != nil {
			return nil, err
		}
		reader, writer := "the new schema", fmt.Sprint("version ", number)
		if direction == Forward {
			reader, writer = writer, reader
		}
		for _, f := range found[:min(len(found), maxMessages)] {
			messages = append(messages, fmt.Sprintf("%s at %.1000s: %.1000s (%s: the reader is %s, the writer is %s)",
				f.Kind, cmp.Or(f.Path, "/"), f.Reason, d.config.Level, reader, writer))
		}
		if len(found) > maxMessages {
			messages = append(messages, fmt.Sprintf("and %d more", len(found)-maxMessages))
		}
	}
	if len(messages) > 0 { // they may name the fields of the old version's references
		if _, denied := d.state.AuthorizedSource(old, d.env.AuthorizeReference); denied != nil {
			messages = []string{fmt.Sprintf("incompatible with version %d; the reasons are hidden: %v", number, denied)}
		}
	}
	return messages, nil
}
