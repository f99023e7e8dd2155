package catalog

import (
	"math"
	"slices"
	"strings"
)

const (
	// MirrorPrefix begins the context of a mirror. A name without dots follows. The other contexts of its source lie
	// below that, such as .varve.mirror.prod.sales for .sales.
	MirrorPrefix = ".varve.mirror."
	// reusedSuffix ends the context that has the second meanings of another's ids.
	reusedSuffix = ".varve-reused"
	// versionByID plus an id stands for a permanently deleted version, whose number may mean another schema now.
	versionByID = 1_000_000_000
)

// RootOf returns the context that stands for the default one in the registry from which a context comes: that of a
// mirror, or DefaultContext.
func RootOf(context string) string {
	rest, found := strings.CutPrefix(context, MirrorPrefix)
	if !found {
		return DefaultContext
	}
	name, _, _ := strings.Cut(rest, ".")
	return MirrorPrefix + name
}

// Below returns the context here for one of a registry whose default context is at root.
func Below(root, context string) string {
	switch {
	case root == DefaultContext:
		return context
	case context == DefaultContext:
		return root
	}
	return root + context
}

// SearchedFrom returns the context whose look-ups also try this one, or nothing. No search leaves the registry of a
// mirror or enters it, since its ids are another cluster's.
func SearchedFrom(context string) string {
	root := RootOf(context)
	if root == context || HoldsReusedIDs(context) {
		return ""
	}
	return root
}

// ReusedContext returns where a mirror puts a schema whose id has another meaning in a context.
func ReusedContext(context string) string { return Below(context, reusedSuffix) }

// HoldsReusedIDs reports whether a context is the ReusedContext of another.
func HoldsReusedIDs(context string) bool { return strings.HasSuffix(context, reusedSuffix) }

// CheckReuse fails if an id may have two meanings to the clients of a subject, which is that of ByID. It passes if
// the subject has only had the first.
func (s *State) CheckReuse(id int32, subject string) error {
	subject = s.subjectOfID(id, subject, Permanent)
	context, name := Split(subject)
	second := SchemaKey{ReusedContext(context), id}
	if sc := s.Schema(second); sc == nil || !sc.Imported || !s.inUse(second, Soft) { // anybody may register there
		return nil
	}

	_, hadFirst := s.Uses(subject, id)
	_, hadSecond := s.Uses(Qualify(second.Context, name), id)
	first := s.Schema(SchemaKey{context, id})
	if !hadSecond && (hadFirst || first == nil || !first.Imported) {
		return nil
	}
	return Errorf(UnusableID, "The source of a mirror has given the id %d to two schemas, and a record does not say "+
		"which it means. The second is in context %s", id, second.Context)
}

// WithStableReferences returns a permanently deleted version with references that clients can follow. Those whose
// versions are gone, or mean another schema now, get numbers for VersionByID.
func (s *State) WithStableReferences(e Entry) Entry {
	sc := s.Schema(e.Key())
	if sc == nil {
		return e
	}
	e.References = slices.Clone(sc.References)
	for i, target := range sc.Targets {
		ref := &e.References[i]
		now, _ := s.Version(Qualify(sc.Context, ref.Subject), ref.Version, true) // zero if it is gone
		if now.ID != target.ID && target.ID <= math.MaxInt32-versionByID {
			ref.Version = versionByID + target.ID
		}
	}
	return e
}

// VersionByID returns the version for a number from WithStableReferences, if the subject ever had its schema.
func (s *State) VersionByID(subject string, number int32) (Version, bool) {
	if number <= versionByID {
		return Version{}, false
	}
	id := number - versionByID
	_, ever := s.Uses(subject, id)
	return Version{Subject: subject, Version: number, ID: id, Deleted: Permanent}, ever
}

// MaxImportedID returns the highest id that another registry has given to a schema of a context, or 0.
func (s *State) MaxImportedID(context string) int32 { return get(s, s.maxImported, context) }

// AllSchemas returns the schemas of all contexts in no order, also those that are permanently deleted.
func (s *State) AllSchemas() []*Schema {
	s.mu.RLock()
	defer s.mu.RUnlock()
	all := make([]*Schema, 0, len(s.schemas))
	for _, sc := range s.schemas {
		all = append(all, sc)
	}
	return all
}
