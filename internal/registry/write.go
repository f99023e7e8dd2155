package registry

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/registry/catalog"
)

// writeTimeout bounds a write with its wait for others.
const writeTimeout = 15 * time.Second

// smallSettingBytes is the memory, beside the subject's name, of a mode or a config without metadata and rules.
const smallSettingBytes = 2 << 10

// An action is a write as the audit log sees it.
type action struct {
	caller Caller
	op     kmsg.ACLOperation
	scope  string
	what   string
}

// A rule decides a write on a scope.
type rule[T any] func(state *catalog.State, scope string, nextID catalog.NextID) (T, []catalog.Change, error)

// write stores and audits what decide returns. The caller is authorized for a.
func write[T any](ctx context.Context, s *Service, a *action, decide rule[T]) (result T, err error) {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	scope := a.scope
	var changes []catalog.Change
	err = s.log.Update(ctx, func(state *catalog.State, nextID catalog.NextID) (_ []catalog.Change, err error) {
		if result, changes, err = decide(state, scope, nextID); err != nil {
			return nil, err
		}
		return changes, s.requireRoom(a, changes)
	})
	if err != nil && catalog.CodeOf(err) == 0 {
		s.logger.Warn("a change of the schema registry failed", "subject", scope, "error", err)
		err = catalog.Errorf(catalog.Unavailable, "Postgres or the bucket did not confirm the change, "+
			"which may still take effect: retry, or see the broker's log")
	}
	if err != nil || len(changes) > 0 {
		s.record(a, err)
	}
	if err != nil {
		var none T
		return none, err
	}
	s.account()
	for _, c := range changes {
		if c.Version != nil && c.Version.Deleted == catalog.Permanent && a.op != opRegister {
			time.Sleep(idLease)
			break
		}
	}
	return result, nil
}

// requireRoom lets deletions pass, the settings of contexts, and small ones of existing subjects, so that a full
// registry can be administered.
func (s *Service) requireRoom(a *action, changes []catalog.Change) error {
	var bytes int64
	for _, c := range changes {
		small := (c.Config != nil || c.Mode != nil) && c.Bytes() <= int64(smallSettingBytes+len(a.scope))
		if !small || !s.log.State().HasSubject(a.scope, true) {
			bytes += c.Bytes()
		}
	}
	if s.account(); bytes > max(0, s.memory.Free()) && catalog.IsSubject(a.scope) {
		return catalog.Errorf(catalog.TooLarge,
			"The registry has used up its %d MiB of this broker's memory: %s", s.memory.Limit()>>20, fullRemedy)
	}
	return nil
}

// record counts and audits a write. The audit log has Kafka's error names, and gets no message: it may quote a schema.
func (s *Service) record(a *action, err error) {
	detail := fmt.Sprintf("%s: %q", a.what, a.scope)
	switch code := catalog.CodeOf(err); {
	case err == nil:
		s.metrics.stored.Inc()
	case code == catalog.Forbidden: // audited by Require
		return
	case code >= catalog.StoreFailed:
		s.metrics.failed.Inc()
	default:
		s.metrics.refused.Inc()
		detail, err = fmt.Sprintf("%s (error %d)", detail, code), kerr.InvalidRequest
	}
	op, resource := permission(a.op, a.scope)
	a.caller.Audit(op, resource, detail, err)
}

// throughAlias gives decide, and the audit log, the subject that an alias stands for.
func throughAlias[T any](a *action, decide rule[T]) rule[T] {
	return func(state *catalog.State, subject string, nextID catalog.NextID) (none T, _ []catalog.Change, err error) {
		if a.scope, err = followAlias(state, a.caller, a.op, subject); err != nil {
			return none, nil, err
		}
		return decide(state, a.scope, nextID)
	}
}

func writeSubject[T any](ctx context.Context, s *Service, a *action, decide rule[T]) (none T, err error) {
	if a.scope, err = authorizeSubject(a.caller, a.op, a.scope); err != nil {
		return none, err
	}
	return write(ctx, s, a, throughAlias(a, decide))
}

func writeSetting[T any](ctx context.Context, s *Service, a *action, decide rule[T]) (none T, err error) {
	if a.scope, err = catalog.ParseScope(a.scope); err != nil {
		return none, err
	}
	if err := require(a.caller, a.op, a.scope); err != nil {
		return none, err
	}
	return write(ctx, s, a, decide)
}

// Register adds a schema to a subject, or with an id, imports it. Repeating a registration stores and audits nothing,
// and works without Postgres.
func (s *Service) Register(ctx context.Context, c Caller, subject string, r catalog.Request) (catalog.Entry, error) {
	op, verb := opRegister, "register"
	if r.ID > 0 {
		op, verb = opImport, "import"
	} else {
		subject = s.inTopicContext(subject)
	}
	subject, err := authorizeSubject(c, op, subject)
	if err != nil {
		return catalog.Entry{}, err
	}
	a, env := &action{c, op, subject, verb}, s.newEnv(ctx, c)
	decide := throughAlias(a,
		func(state *catalog.State, subject string, nextID catalog.NextID) (catalog.Entry, []catalog.Change, error) {
			entry, changes, err := s.registerBesideMirrors(state, env, nextID, subject, r)
			if a.what = verb; err == nil && entry.ID > 0 {
				a.what = fmt.Sprintf("%s version %d with id %d", verb, entry.Version, entry.ID)
			}
			return entry, changes, err
		})

	// A dry run answers repeats and refusals, and does the slow work while other writes go on.
	confirmed := s.syncer.sync(ctx, false)
	state := s.log.State()
	before := state.Stats().Applied
	entry, changes, err := decide(state, subject, func(string) (int32, error) { return 0, nil })
	switch {
	case err == nil && len(changes) == 0:
		return entry, nil
	case catalog.CodeOf(err) == catalog.Forbidden, err != nil && confirmed && state.Stats().Applied == before:
		s.record(a, err)
		return catalog.Entry{}, err
	}
	a.scope = subject
	return write(ctx, s, a, decide)
}

func deletionVerb(permanent bool) string {
	if permanent {
		return "permanently delete"
	}
	return "soft-delete"
}

// DeleteSubject deletes all versions of a subject, and its settings, and returns their numbers.
func (s *Service) DeleteSubject(ctx context.Context, c Caller, subject string, permanent bool) ([]int32, error) {
	return writeSubject(ctx, s, &action{c, opDelete, subject, deletionVerb(permanent) + " subject"},
		func(state *catalog.State, subject string, _ catalog.NextID) ([]int32, []catalog.Change, error) {
			return catalog.DeleteSubject(state, subject, permanent)
		})
}

// DeleteVersion deletes a version, which may be catalog.Latest, and returns its number.
func (s *Service) DeleteVersion(ctx context.Context, c Caller, subject string, version int32,
	permanent bool) (int32, error) {
	describe := func(number int32) string { return fmt.Sprint(deletionVerb(permanent), " version ", number) }
	a := &action{c, opDelete, subject, describe(version)}
	return writeSubject(ctx, s, a,
		func(state *catalog.State, subject string, _ catalog.NextID) (int32, []catalog.Change, error) {
			number, changes, err := catalog.DeleteVersion(state, subject, version, permanent)
			if err == nil {
				a.what = describe(number)
			}
			return number, changes, err
		})
}

// SetConfig changes the fields of a scope's config that are set in update. An alias needs a readable target.
func (s *Service) SetConfig(ctx context.Context, c Caller, scope string, update catalog.Config) error {
	what := strings.TrimSpace(fmt.Sprintf("set config %.20s", update.Level))
	_, err := writeSetting(ctx, s, &action{c, opConfigure, scope, what},
		func(state *catalog.State, scope string, _ catalog.NextID) (any, []catalog.Change, error) {
			changes, err := catalog.SetConfig(state, scope, update)
			if err == nil && update.Alias != nil && *update.Alias != "" {
				err = require(c, opRead, *update.Alias)
			}
			return nil, changes, err
		})
	return err
}

// DeleteConfig makes a scope inherit its config, and returns the old one.
func (s *Service) DeleteConfig(ctx context.Context, c Caller, scope string) (catalog.Config, error) {
	return writeSetting(ctx, s, &action{c, opConfigure, scope, "delete config"},
		func(state *catalog.State, scope string, _ catalog.NextID) (catalog.Config, []catalog.Change, error) {
			return catalog.DeleteConfig(state, scope)
		})
}

// SetMode sets the mode of a scope, as catalog.SetMode does.
func (s *Service) SetMode(ctx context.Context, c Caller, scope string, mode catalog.Mode, force bool) error {
	mode = catalog.Mode(strings.ToUpper(string(mode)))
	a := &action{c, modeOperation(c), scope, fmt.Sprintf("set mode %.20s", mode)}
	if mode == catalog.Import {
		a.op = opImport
	}
	_, err := writeSetting(ctx, s, a,
		func(state *catalog.State, scope string, _ catalog.NextID) (any, []catalog.Change, error) {
			changes, err := catalog.SetMode(state, scope, mode, force)
			return nil, changes, err
		})
	return err
}

// DeleteMode makes a scope inherit its mode, and returns the old one.
func (s *Service) DeleteMode(ctx context.Context, c Caller, scope string) (catalog.Mode, error) {
	return writeSetting(ctx, s, &action{c, modeOperation(c), scope, "delete mode"},
		func(state *catalog.State, scope string, _ catalog.NextID) (catalog.Mode, []catalog.Change, error) {
			return catalog.DeleteMode(state, scope)
		})
}

// ReserveIDs reserves the ids up to id in the context of a scope, as catalog.ReserveIDs does.
func (s *Service) ReserveIDs(ctx context.Context, c Caller, scope string, id int32) error {
	_, err := writeSetting(ctx, s, &action{c, opImport, scope, fmt.Sprint("reserve ids up to ", id)},
		func(state *catalog.State, scope string, _ catalog.NextID) (any, []catalog.Change, error) {
			changes, err := catalog.ReserveIDs(state, catalog.ContextOf(scope), id)
			return nil, changes, err
		})
	return err
}

// modeOperation lets whoever may begin an import end it.
func modeOperation(c Caller) kmsg.ACLOperation {
	if c.May(permission(opImport, "")) {
		return opImport
	}
	return opConfigure
}
