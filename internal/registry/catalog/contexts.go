package catalog

import (
	"cmp"
	"slices"
)

// inOtherContexts returns the subjects that other contexts have or had under an unqualified name, by context. For a
// subject in the context of a mirror, it returns those in the other contexts of its source.
func (s *State) inOtherContexts(name string) []string {
	return slices.SortedFunc(slices.Values(get(s, s.byName, name)),
		func(a, b string) int { return cmp.Compare(ContextOf(a), ContextOf(b)) })
}

// subjectOfID returns the subject in whose context a client of subject finds an id. The first one that ever had the
// id decides what it means: else a deletion would give its records the schema of another context.
func (s *State) subjectOfID(id int32, subject string, upTo Deletion) string {
	qualified, others := Qualify(DefaultContext, subject), s.inOtherContexts(subject)
	if len(others) == 0 {
		return qualified
	}
	var first Entry
	for _, candidate := range append([]string{qualified}, others...) {
		if _, ever := s.Uses(candidate, id); !ever {
			continue
		}
		e := s.Entry(Version{Subject: candidate, ID: id})
		if first.Subject == "" {
			first = e
		}
		if e.GUID == first.GUID && s.inUse(e.Key(), upTo) {
			return candidate
		}
	}
	return cmp.Or(first.Subject, qualified)
}

// IsAmbiguous reports whether ByID merely falls back to the default context for a subject of another one. The result
// is then right only if the State is up to date.
func (s *State) IsAmbiguous(id int32, subject string) bool {
	_, ever := s.Uses(s.subjectOfID(id, subject, Permanent), id)
	return !ever && len(get(s, s.byName, subject)) > 0
}

// SearchContexts returns what query finds in a subject. If that is unqualified and not in the default context, it
// tries the first other context that has it. It returns no id that means another schema to the subject's consumers.
func (s *State) SearchContexts(subject string, query func(subject string) (Entry, error)) (Entry, error) {
	if s.HasSubject(subject, true) {
		return query(subject)
	}
	others := s.inOtherContexts(subject)
	if i := slices.IndexFunc(others, func(other string) bool { return s.HasSubject(other, true) }); i >= 0 {
		if e, err := query(others[i]); err != nil || s.subjectOfID(e.ID, subject, Soft) == others[i] {
			return e, err
		}
	}
	return query(subject)
}
