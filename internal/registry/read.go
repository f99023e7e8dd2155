package registry

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/registry/catalog"
)

var errUnavailable = catalog.Errorf(catalog.Unavailable,
	"This broker does not have what you asked for, and Postgres cannot confirm that it does not exist: retry")

// read runs query on a state that has all acknowledged writes. Without Postgres it uses what the broker knows, but
// never reports that something is missing.
func read[T any](ctx context.Context, s *Service, query func(*catalog.State) (T, error)) (T, error) {
	confirmed := s.syncer.sync(ctx, false)
	result, err := query(s.log.State())
	if confirmed {
		return result, err
	}
	if catalog.IsMiss(err) {
		if s.syncer.sync(ctx, true) {
			return query(s.log.State())
		}
		err = errUnavailable
	}
	s.metrics.unconfirmed.Inc()
	return result, err
}

// readSubject is read for a subject that the caller must be allowed to read.
func readSubject[T any](ctx context.Context, s *Service, c Caller, subject string,
	query func(state *catalog.State, subject string) (T, error)) (none T, err error) {
	if subject, err = authorizeSubject(c, opRead, subject); err != nil {
		return none, err
	}
	return read(ctx, s, func(state *catalog.State) (T, error) {
		target, err := followAlias(state, c, opRead, subject)
		if err != nil {
			return none, err
		}
		return query(state, target)
	})
}

// readEntry is readSubject for the look-ups of serializers, which also search other contexts. A name has the same
// permissions in all of them.
func (s *Service) readEntry(ctx context.Context, c Caller, subject string,
	query func(state *catalog.State, subject string) (catalog.Entry, error)) (catalog.Entry, error) {
	if catalog.IsQualified(subject) && catalog.ContextOf(subject) == catalog.DefaultContext {
		return readSubject(ctx, s, c, subject, query)
	}
	return readSubject(ctx, s, c, subject, func(state *catalog.State, subject string) (catalog.Entry, error) {
		return state.SearchContexts(subject, func(in string) (catalog.Entry, error) { return query(state, in) })
	})
}

// Subjects lists the subjects that the caller may read.
func (s *Service) Subjects(ctx context.Context, c Caller, f catalog.Filter) ([]string, error) {
	return read(ctx, s, func(state *catalog.State) ([]string, error) {
		return slices.DeleteFunc(state.Subjects(f), func(subject string) bool { return !mayRead(c, subject) }), nil
	})
}

// Schemas lists the versions of the subjects that the caller may read.
func (s *Service) Schemas(ctx context.Context, c Caller, f catalog.Filter) ([]catalog.Entry, error) {
	subjects, err := s.Subjects(ctx, c, catalog.Filter{Prefix: f.Prefix, Deleted: true})
	state, entries := s.log.State(), make([]catalog.Entry, 0, len(subjects))
	for _, subject := range subjects {
		for _, v := range state.Versions(subject, f) {
			entries = append(entries, state.Entry(v))
		}
	}
	return entries, err
}

// Contexts lists the default context, and those with a subject that the caller may read.
func (s *Service) Contexts(ctx context.Context, c Caller) ([]string, error) {
	subjects, err := s.Subjects(ctx, c, catalog.Filter{Prefix: catalog.AllContexts, Deleted: true})
	contexts := []string{catalog.DefaultContext}
	for _, subject := range subjects {
		contexts = append(contexts, catalog.ContextOf(subject))
	}
	slices.Sort(contexts)
	return slices.Compact(contexts), err
}

// Versions lists the version numbers of a subject.
func (s *Service) Versions(ctx context.Context, c Caller, subject string, f catalog.Filter) ([]int32, error) {
	return readSubject(ctx, s, c, subject, func(state *catalog.State, subject string) ([]int32, error) {
		err := state.RequireSubject(subject, f.Deleted || f.DeletedOnly)
		return catalog.Numbers(state.Versions(subject, f)), err
	})
}

// Version returns a version, which may be catalog.Latest, and with deleted, soft-deleted.
func (s *Service) Version(ctx context.Context, c Caller, subject string, version int32,
	deleted bool) (catalog.Entry, error) {
	query := func(state *catalog.State, subject string) (catalog.Entry, error) {
		v, err := state.Version(subject, version, deleted)
		if kept, ok := state.VersionByID(subject, version); err != nil && ok && s.keeps(state, kept) {
			return state.WithStableReferences(state.Entry(kept)), nil
		}
		return state.Entry(v), err
	}

	// A number comes from the list of Versions, which is that of the default context if it has the subject.
	if version != catalog.Latest && s.log.State().HasSubject(subject, true) {
		return s.readEntry(ctx, c, subject, query)
	}
	e, err := s.readEntry(ctx, c, s.inTopicContext(subject), query)
	return s.forClientOf(subject, e), err
}

// ReferencedBy lists the ids of the live schemas that refer to a version, and that the caller may read.
func (s *Service) ReferencedBy(ctx context.Context, c Caller, subject string, version int32) ([]int32, error) {
	return readSubject(ctx, s, c, subject, func(state *catalog.State, subject string) ([]int32, error) {
		v, err := state.Version(subject, version, version != catalog.Latest)
		if err != nil {
			return nil, err
		}
		ids := []int32{}
		for _, key := range state.Referrers(v, catalog.Live) {
			if _, ok := firstReadable(c, state.VersionsOf(key, catalog.Live)); ok {
				ids = append(ids, key.ID)
			}
		}
		slices.Sort(ids)
		return slices.Compact(ids), nil
	})
}

// LatestWithMetadata returns the highest version whose metadata has all the properties.
func (s *Service) LatestWithMetadata(ctx context.Context, c Caller, subject string, properties map[string]string,
	deleted bool) (catalog.Entry, error) {
	query := func(state *catalog.State, subject string) (catalog.Entry, error) {
		return state.LatestWithMetadata(subject, properties, deleted)
	}
	e, err := s.readEntry(ctx, c, s.inTopicContext(subject), query)
	return s.forClientOf(subject, e), err
}

// Lookup returns the version of a subject that has a schema.
func (s *Service) Lookup(ctx context.Context, c Caller, subject string, r catalog.Request,
	deleted bool) (catalog.Entry, error) {
	subject = s.inTopicContext(subject)
	return s.readEntry(ctx, c, subject, func(state *catalog.State, subject string) (catalog.Entry, error) {
		return catalog.Lookup(state, s.newEnv(ctx, c), subject, r, deleted)
	})
}

// CheckCompatibility returns why a schema is incompatible with a version, or for version 0, with those that the
// subject's level names. No messages mean that it is compatible.
func (s *Service) CheckCompatibility(ctx context.Context, c Caller, subject string, version int32,
	r catalog.Request) ([]string, error) {
	subject = s.inTopicContext(subject)
	messages, err := readSubject(ctx, s, c, subject, func(state *catalog.State, subject string) ([]string, error) {
		missing := state.RequireSubject(subject, false)
		messages, err := catalog.CheckCompatibility(state, s.newEnv(ctx, c), subject, version, r)
		if err != nil {
			return nil, err
		}
		return messages, missing
	})
	if catalog.CodeOf(err) == catalog.SubjectNotFound { // confirmed to be new
		err = nil
	}
	return append([]string{}, messages...), err
}

// Config returns what is set for a scope, or with inherit, what applies to it.
func (s *Service) Config(ctx context.Context, c Caller, scope string, inherit bool) (catalog.Config, error) {
	scope, err := readableScope(c, scope)
	if err != nil {
		return catalog.Config{}, err
	}
	return read(ctx, s, func(state *catalog.State) (catalog.Config, error) { return state.Config(scope, inherit) })
}

// Mode is like Config.
func (s *Service) Mode(ctx context.Context, c Caller, scope string, inherit bool) (catalog.Mode, error) {
	scope, err := readableScope(c, scope)
	if err != nil {
		return "", err
	}
	return read(ctx, s, func(state *catalog.State) (catalog.Mode, error) { return state.Mode(scope, inherit) })
}

// readableScope lets everybody read the settings of contexts, since every subject shows them.
func readableScope(c Caller, scope string) (string, error) {
	scope, err := catalog.ParseScope(scope)
	if err != nil || !catalog.IsSubject(scope) || c.May(permission(kmsg.ACLOperationDescribeConfigs, scope)) {
		return scope, err
	}
	return scope, require(c, opRead, scope)
}
