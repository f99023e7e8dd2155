package registry

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"

	"varve/internal/registry/catalog"
	"varve/internal/registry/mirrored"
	"varve/internal/registry/schema"
	"varve/internal/registry/serde"
)

func firstReadable(c Caller, versions iter.Seq[catalog.Version]) (catalog.Version, bool) {
	for v := range versions {
		if mayRead(c, v.Subject) {
			return v, true
		}
	}
	return catalog.Version{}, false
}

// find returns the first of the versions of one schema that the caller may read. name is its id or guid. No later
// registration can change the result if that is in the subject hint, or if hint names no subject.
func (s *Service) find(ctx context.Context, c Caller, name any, hint string, upTo catalog.Deletion,
	versions func(*catalog.State) iter.Seq[catalog.Version]) (catalog.Entry, error) {
	if upTo == catalog.Permanent || s.syncer.leased() {
		state := s.log.State()
		if v, ok := firstReadable(c, versions(state)); ok && (v.Subject == hint || !catalog.IsSubject(hint)) {
			return state.Entry(v), nil
		}
	}
	entry, err := read(ctx, s, func(state *catalog.State) (catalog.Entry, error) {
		if v, ok := firstReadable(c, versions(state)); ok {
			return state.Entry(v), nil
		}
		// Also if it exists: that no readable subject has it needs confirmation as well.
		return catalog.Entry{}, catalog.Errorf(catalog.SchemaNotFound, "Schema %.40s not found", fmt.Sprint(name))
	})
	if catalog.IsNotFound(err) {
		if v, ok := firstReadable(Broker{}, versions(s.log.State())); ok && require(c, opRead, v.Subject) != nil {
			// Only the audit log names the subject.
			err = catalog.Errorf(catalog.Forbidden,
				"Schema %v needs the permission READ or WRITE on the topic of one of its subjects", name)
		}
	}
	return entry, err
}

func (s *Service) byID(ctx context.Context, c Caller, id int32, subject string,
	upTo catalog.Deletion) (catalog.Entry, error) {
	state := s.log.State()
	subject = mirrored.TopicOfSubject(s.image(), subject).SubjectOfID(state, subject, id)
	if state.IsAmbiguous(id, state.ResolveAlias(subject)) && !s.syncer.sync(ctx, true) {
		s.metrics.unconfirmed.Inc()
		return catalog.Entry{}, errUnavailable
	}

	entry, err := s.find(ctx, c, id, subject, upTo, func(state *catalog.State) iter.Seq[catalog.Version] {
		return s.withKept(state, upTo, func(upTo catalog.Deletion) iter.Seq[catalog.Version] {
			return state.ByID(id, state.ResolveAlias(subject), upTo)
		})
	})
	if err != nil {
		return catalog.Entry{}, err
	}

	state = s.log.State()
	if err := state.CheckReuse(id, state.ResolveAlias(subject)); err != nil {
		return catalog.Entry{}, err
	}
	return entry, nil
}

func (s *Service) byGUID(ctx context.Context, c Caller, guid string, upTo catalog.Deletion) (catalog.Entry, error) {
	return s.find(ctx, c, guid, "", upTo, func(state *catalog.State) iter.Seq[catalog.Version] {
		return s.withKept(state, upTo, func(upTo catalog.Deletion) iter.Seq[catalog.Version] {
			return state.ByGUID(guid, upTo)
		})
	})
}

// SchemaByID returns a schema with one of its versions that the caller may read, which may be soft-deleted. subject
// selects the context, as in catalog.State.ByID. A mirror's schema is found even after its permanent deletion.
func (s *Service) SchemaByID(ctx context.Context, c Caller, id int32, subject string) (catalog.Entry, error) {
	e, err := s.byID(ctx, c, id, subject, catalog.Soft)
	return s.forClientOf(subject, s.withKeptReferences(e)), err
}

// SchemaByGUID is like SchemaByID, in all contexts.
func (s *Service) SchemaByGUID(ctx context.Context, c Caller, guid string) (catalog.Entry, error) {
	e, err := s.byGUID(ctx, c, guid, catalog.Soft)
	return s.withKeptReferences(e), err
}

// VersionsByID lists the versions that have the schema of SchemaByID, and that the caller may read.
func (s *Service) VersionsByID(ctx context.Context, c Caller, id int32, subject string,
	deleted bool) ([]catalog.Version, error) {
	entry, err := s.SchemaByID(ctx, c, id, subject)
	if err != nil {
		return nil, err
	}
	return read(ctx, s, func(state *catalog.State) ([]catalog.Version, error) {
		versions := []catalog.Version{}
		for v := range state.VersionsOf(entry.Key(), catalog.Soft) {
			if (deleted || v.Deleted == catalog.Live) && mayRead(c, v.Subject) {
				versions = append(versions, v)
			}
		}
		slices.SortFunc(versions, func(a, b catalog.Version) int {
			return cmp.Or(cmp.Compare(a.Subject, b.Subject), cmp.Compare(a.Version, b.Version))
		})
		return versions, nil
	})
}

// SubjectsByID lists the subjects of VersionsByID.
func (s *Service) SubjectsByID(ctx context.Context, c Caller, id int32, subject string,
	deleted bool) ([]string, error) {
	versions, err := s.VersionsByID(ctx, c, id, subject, deleted)
	subjects := make([]string, len(versions))
	for i, v := range versions {
		subjects[i] = v.Subject
	}
	return slices.Compact(subjects), err
}

// Resolver returns the schemas that a caller may read with their references, for decoding. Records outlive the
// permanent deletion of their schema, so it finds those, too.
func (s *Service) Resolver(c Caller) serde.Resolver { return resolver{s, c} }

type resolver struct {
	service *Service
	caller  Caller
}

func (r resolver) SchemaByID(ctx context.Context, id int32, subject string) (schema.Source, error) {
	if err := r.service.CheckKnown(ctx, r.caller, id, subject); err != nil {
		return r.source(catalog.Entry{}, err)
	}
	return r.source(r.service.byID(ctx, r.caller, id, subject, catalog.Permanent))
}

func (r resolver) SchemaByGUID(ctx context.Context, guid string) (schema.Source, error) {
	return r.source(r.service.byGUID(ctx, r.caller, guid, catalog.Permanent))
}

func (r resolver) source(e catalog.Entry, err error) (schema.Source, error) {
	state := r.service.log.State()
	switch sc := state.Schema(e.Key()); {
	case catalog.IsNotFound(err):
		return schema.Source{}, serde.NotFound(err)
	case catalog.CodeOf(err) == catalog.Forbidden:
		return schema.Source{}, serde.ErrForbidden
	case err != nil || sc == nil:
		return schema.Source{}, cmp.Or(err, errUnavailable)
	default:
		return state.AuthorizedSource(sc, func(subject string) error {
			if require(r.caller, opRead, subject) != nil {
				return serde.ErrForbidden
			}
			return nil
		})
	}
}
