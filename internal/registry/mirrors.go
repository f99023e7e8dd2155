package registry

import (
	"context"
	"iter"
	"slices"

	"varve/internal/registry/catalog"
	"varve/internal/registry/mirrored"
)

// inTopicContext puts the subject of a mirror topic into that topic's context, unless it names one. So a serializer
// that knows nothing of the context still reads and writes the right ids.
func (s *Service) inTopicContext(subject string) string {
	return mirrored.TopicOfSubject(s.image(), subject).Qualify(subject)
}

// forClientOf returns e for a client that has asked for a subject. If inTopicContext has moved that, the references
// get their context, since the client would look for them in the default one.
func (s *Service) forClientOf(subject string, e catalog.Entry) catalog.Entry {
	if len(e.References) == 0 || s.inTopicContext(subject) == subject {
		return e
	}
	e.References = slices.Clone(e.References)
	for i, ref := range e.References {
		if !catalog.IsQualified(ref.Subject) {
			e.References[i].Subject = catalog.Qualify(e.Key().Context, ref.Subject)
		}
	}
	return e
}

// withKept yields the versions that are deleted at most as far as upTo, and then those that are kept for mirrors.
func (s *Service) withKept(state *catalog.State, upTo catalog.Deletion,
	versions func(upTo catalog.Deletion) iter.Seq[catalog.Version]) iter.Seq[catalog.Version] {
	if upTo == catalog.Permanent {
		return versions(upTo)
	}
	return func(yield func(catalog.Version) bool) {
		for v := range versions(upTo) {
			if !yield(v) {
				return
			}
		}
		for v := range versions(catalog.Permanent) {
			if v.Deleted == catalog.Permanent && s.keeps(state, v) && !yield(v) {
				return
			}
		}
	}
}

func (s *Service) keeps(state *catalog.State, v catalog.Version) bool {
	return mirrored.Keeps(s.image(), state.Schema(state.Entry(v).Key()))
}

// withKeptReferences lets clients follow the references of a version that withKept has added.
func (s *Service) withKeptReferences(e catalog.Entry) catalog.Entry {
	if !e.Deleted || e.Version != 0 {
		return e
	}
	return s.log.State().WithStableReferences(e)
}

// CheckKnown fails if Varve must not decode the records of a subject's topic by an id: it may be one of a mirror's
// source whose schemas are not imported. Other clients choose their registry themselves, and are not refused.
func (s *Service) CheckKnown(ctx context.Context, c Caller, id int32, subject string) error {
	topic := mirrored.TopicOfSubject(s.image(), subject)
	if !topic.Unknown || !mayRead(c, subject) {
		return nil
	}
	_, err := read(ctx, s, func(state *catalog.State) (any, error) {
		return nil, topic.CheckKnown(state, topic.SubjectOfID(state, subject, id), id)
	})
	return err
}

// registerBesideMirrors is catalog.Register, but leaves to the sources of mirrors their subjects and their ids.
func (s *Service) registerBesideMirrors(state *catalog.State, env catalog.Env, nextID catalog.NextID, subject string,
	r catalog.Request) (catalog.Entry, []catalog.Change, error) {
	if r.ID > 0 {
		return catalog.Register(state, env, nextID, subject, r)
	}

	im := s.image()
	r.MinID = func() int32 { return mirrored.MinLocalID(im, state, subject) }
	entry, changes, err := catalog.Register(state, env, nextID, subject, r)
	if len(changes) == 0 {
		return entry, nil, err
	}
	if link := mirrored.FollowedBy(im, state, subject); link != nil {
		return entry, nil, catalog.Errorf(catalog.NotPermitted,
			"Subject '%s' follows mirror '%s': register at its source, or promote all its topics", subject, link.Name)
	}
	return entry, changes, err
}
