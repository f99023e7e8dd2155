package catalog

import (
	"iter"
	"math"
	"slices"
	"strings"
)

// newestFirst yields the versions of a subject that f selects by their deletion. It holds no lock while it yields.
func (s *State) newestFirst(subject string, f Filter) iter.Seq[Version] {
	return func(yield func(Version) bool) {
		for v, ok := s.floor(subject, math.MaxInt32); ok; v, ok = s.floor(subject, v.Version-1) {
			if f.selects(v) && (!yield(v) || f.LatestOnly) {
				return
			}
		}
	}
}

func (f Filter) selects(v Version) bool {
	if v.Deleted == Live {
		return !f.DeletedOnly
	}
	return f.Deleted || f.DeletedOnly
}

func (s *State) latest(subject string, deleted bool) (Version, bool) {
	for v := range s.newestFirst(subject, Filter{Deleted: deleted}) {
		return v, true
	}
	return Version{}, false
}

// HasSubject reports whether a subject has a live version, or with deleted, a soft-deleted one.
func (s *State) HasSubject(subject string, deleted bool) bool {
	_, ok := s.latest(subject, deleted)
	return ok
}

// Entry returns a version with its schema.
func (s *State) Entry(v Version) Entry {
	e := Entry{Subject: v.Subject, Version: v.Version, ID: v.ID, Deleted: v.Deleted != Live}
	if sc := s.Schema(v.schemaKey()); sc != nil {
		e.GUID, e.Content = sc.GUID, sc.Content
	}
	return e
}

// Subjects returns the subjects that f selects, sorted. A subject is deleted if all its versions are.
func (s *State) Subjects(f Filter) []string {
	prefix, anyContext := strings.CutPrefix(f.Prefix, AllContexts)
	wanted, prefix := Split(prefix)
	return slices.DeleteFunc(keys(s, s.subjects), func(subject string) bool {
		if context, name := Split(subject); !anyContext && context != wanted || !strings.HasPrefix(name, prefix) {
			return true
		}
		if f.DeletedOnly {
			return s.HasSubject(subject, false)
		}
		return !s.HasSubject(subject, f.Deleted)
	})
}

// Versions returns the versions of a subject that f selects, ascending. It ignores the prefix.
func (s *State) Versions(subject string, f Filter) []Version {
	versions := slices.Collect(s.newestFirst(subject, f))
	slices.Reverse(versions)
	return versions
}

// RequireSubject is HasSubject with the error SubjectNotFound.
func (s *State) RequireSubject(subject string, deleted bool) error {
	if !s.HasSubject(subject, deleted) {
		return Errorf(SubjectNotFound, "Subject '%s' not found.", subject)
	}
	return nil
}

// Version returns a version by its number, or the Latest. With deleted, it may be soft-deleted.
func (s *State) Version(subject string, number int32, deleted bool) (Version, error) {
	switch {
	case number == Latest:
		if v, ok := s.latest(subject, deleted); ok {
			return v, nil
		}
	case number <= 0:
		return Version{}, invalidVersion(number)
	default:
		if v, _ := s.floor(subject, number); v.Version == number && (deleted || v.Deleted == Live) {
			return v, nil
		}
	}
	if err := s.RequireSubject(subject, deleted); err != nil {
		return Version{}, err
	}
	return Version{}, Errorf(VersionNotFound, "Version %d not found.", number)
}

func invalidVersion(number int32) error {
	return Errorf(InvalidVersion, "Invalid version %d: use a positive number, or \"latest\"", number)
}

// LatestWithMetadata returns the highest version whose metadata has all the properties.
func (s *State) LatestWithMetadata(subject string, properties map[string]string, deleted bool) (Entry, error) {
	for v := range s.newestFirst(subject, Filter{Deleted: deleted}) {
		if e := s.Entry(v); e.Metadata.hasProperties(properties) {
			return e, nil
		}
	}
	return Entry{}, s.noSchemaIn(subject, deleted)
}

func (s *State) noSchemaIn(subject string, deleted bool) error {
	if err := s.RequireSubject(subject, deleted); err != nil {
		return err
	}
	return Errorf(SchemaNotFound, "Schema not found")
}

// VersionsOf yields the versions that have a schema and are deleted at most as far as upTo. A permanently deleted
// one has no number.
func (s *State) VersionsOf(key SchemaKey, upTo Deletion) iter.Seq[Version] {
	return func(yield func(Version) bool) {
		for _, subject := range get(s, s.users, key) {
			if !s.yieldUses(subject, key.ID, upTo, yield) {
				return
			}
		}
	}
}

func (s *State) yieldUses(subject string, id int32, upTo Deletion, yield func(Version) bool) bool {
	versions, ever := s.Uses(subject, id)
	if ever && len(versions) == 0 && upTo == Permanent {
		return yield(Version{Subject: subject, ID: id, Deleted: Permanent})
	}
	for _, v := range slices.Backward(versions) {
		if (v.Deleted == Live || upTo != Live) && !yield(v) {
			return false
		}
	}
	return true
}

func (s *State) inUse(key SchemaKey, upTo Deletion) bool {
	for range s.VersionsOf(key, upTo) {
		return true
	}
	return false
}

// versionsOrContext is VersionsOf, but lets the context stand in for the subject of a schema that never had one. A
// recovery leaves those when two histories gave one version to different schemas.
func (s *State) versionsOrContext(key SchemaKey, upTo Deletion) iter.Seq[Version] {
	if s.Schema(key) != nil && len(get(s, s.users, key)) == 0 {
		return slices.Values([]Version{{Subject: Qualify(key.Context, ""), ID: key.ID}})
	}
	return s.VersionsOf(key, upTo)
}

// ByID is VersionsOf for the schema that an id means to a client of a subject, whose own versions come first. The
// subject may be empty or just a context. An unqualified one that lacks the id is also tried in the other contexts.
func (s *State) ByID(id int32, subject string, upTo Deletion) iter.Seq[Version] {
	qualified := s.subjectOfID(id, subject, upTo)
	return func(yield func(Version) bool) {
		if !s.yieldUses(qualified, id, upTo, yield) {
			return
		}
		for v := range s.versionsOrContext(SchemaKey{ContextOf(qualified), id}, upTo) {
			if (v.Subject != qualified || !IsSubject(qualified)) && !yield(v) {
				return
			}
		}
	}
}

// ByGUID is VersionsOf for the schemas with a guid, in any context.
func (s *State) ByGUID(guid string, upTo Deletion) iter.Seq[Version] {
	return func(yield func(Version) bool) {
		for _, sc := range get(s, s.byGUID, strings.ToLower(guid)) {
			for v := range s.versionsOrContext(sc.Key(), upTo) {
				if !yield(v) {
					return
				}
			}
		}
	}
}

// Referrers returns the schemas that refer to a version, and are deleted at most as far as upTo.
func (s *State) Referrers(v Version, upTo Deletion) []SchemaKey {
	var found []SchemaKey
	for _, sc := range get(s, s.referrers, versionKey{v.Subject, v.Version}) {
		if s.inUse(sc.Key(), upTo) {
			found = append(found, sc.Key())
		}
	}
	return found
}
