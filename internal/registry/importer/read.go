// Package importer copies a schema registry into another over REST, keeping ids, versions and guids.
//
// It keeps no state: each run reads both registries, and plans what the target lacks. An import (NewPlan) writes all
// or nothing, and a mirror (Follow) each subject by itself.
package importer

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"varve/internal/registry/catalog"
	"varve/internal/registry/client"
)

const parallelReads = 8

// Progress is called after each unit of work, by one goroutine at a time.
type Progress func(done, total int)

// Read reads the source of an import. Of the subjects that exclude matches it keeps only the ids; exclude may be nil.
func Read(ctx context.Context, c *client.Client, exclude *regexp.Regexp, progress Progress) (Snapshot, error) {
	names, err := listScopes(ctx, c)
	if err != nil {
		return Snapshot{}, err
	}
	var copied, others []string
	for _, name := range names {
		if exclude == nil || name == "" || !exclude.MatchString(name) {
			copied = append(copied, name)
		} else if catalog.IsSubject(name) {
			others = append(others, name)
		}
	}

	s, err := readScopes(ctx, c, copied, progress)
	if err != nil {
		return s, err
	}
	slices.Sort(others)
	s.excluded, err = readEach(ctx, slices.Compact(others), progress,
		func(ctx context.Context, name string) (excluded, error) { return readExcluded(ctx, c, name), ctx.Err() })
	s.maxIDs = s.readMaxIDs(ctx, c)
	return s, err
}

// ReadAvailable reads the source of Follow. Unlike Read, it goes on if the registry refuses a subject or fails for it.
func ReadAvailable(ctx context.Context, c *client.Client) (Snapshot, error) {
	names, err := listScopes(ctx, c)
	if err != nil {
		return Snapshot{}, err
	}
	slices.Sort(names)

	read := func(ctx context.Context, name string) (scope, error) {
		s, err := readScope(ctx, c, name)
		if client.Status(err) != 0 && catalog.IsSubject(name) {
			return scope{err: err}, nil
		}
		if err != nil {
			return s, fmt.Errorf("%s: %w", describe(name), err)
		}
		return s, nil
	}
	scopes, err := readEach(ctx, slices.Compact(names), func(int, int) {}, read)
	if err != nil {
		return Snapshot{}, err
	}

	s := Snapshot{scopes: scopes}
	s.maxIDs = s.readMaxIDs(ctx, c)
	return s.withoutInherited(), nil
}

func readScopes(ctx context.Context, c *client.Client, names []string, progress Progress) (Snapshot, error) {
	slices.Sort(names)
	names = slices.Compact(names)

	scopes, err := readEach(ctx, names, progress, func(ctx context.Context, name string) (scope, error) {
		s, err := readScope(ctx, c, name)
		if err != nil {
			return s, fmt.Errorf("%s: %w", describe(name), err)
		}
		return s, nil
	})
	return Snapshot{scopes: scopes}, err
}

func describe(scope string) string {
	if scope == "" {
		return "the global settings"
	}
	return scope
}

func listScopes(ctx context.Context, c *client.Client) ([]string, error) {
	names, err := c.Subjects(ctx, "", true)
	if err != nil {
		return nil, err
	}
	contexts, err := c.Contexts(ctx)
	if err != nil && !client.IsAbsent(err) {
		return nil, err
	}
	for _, name := range contexts {
		if name == catalog.DefaultContext || name == ":.:" { // the latter is Apicurio's
			continue
		}
		prefix := catalog.Qualify(name, "")
		subjects, err := c.Subjects(ctx, prefix, true)
		if err != nil {
			return nil, err
		}
		names = append(append(names, prefix), subjects...)
	}
	return append(names, "", catalog.GlobalScope), nil
}

func readScope(ctx context.Context, c *client.Client, name string) (s scope, err error) {
	isMissing := func(err error) bool { // a name that the registry refuses has nothing in it
		return client.IsAbsent(err) || catalog.CodeOf(err) == catalog.InvalidSubject ||
			name == catalog.GlobalScope && client.Status(err)/100 == 4
	}
	if s.config, err = c.Config(ctx, name, false); err != nil && !isMissing(err) {
		return s, err
	}
	if s.mode, err = c.Mode(ctx, name, false); err != nil && !isMissing(err) {
		return s, err
	}
	if !catalog.IsSubject(name) {
		return s, nil
	}
	if s.versions, err = c.Entries(ctx, name, true); isMissing(err) {
		return s, nil // in a source, that is a conflict
	}
	return s, err
}

// ReadTarget is Read for the registry that source is to be copied into.
func ReadTarget(ctx context.Context, c *client.Client, source Snapshot, subjects, ids Progress) (Snapshot, error) {
	names, err := listScopes(ctx, c)
	if err != nil {
		return Snapshot{}, err
	}
	// The API does not list scopes that have only settings.
	s, err := readScopes(ctx, c, append(names, source.Scopes()...), subjects)
	if err != nil {
		return s, err
	}

	// No list has permanently deleted schemas, but they keep their ids.
	unlisted := source.ids()
	for _, e := range s.ordered() {
		delete(unlisted, e.Key())
	}
	s.retired, err = readEach(ctx, slices.Collect(maps.Keys(unlisted)), ids,
		func(ctx context.Context, key catalog.SchemaKey) (catalog.Entry, error) {
			e, err := c.Schema(ctx, key)
			if client.IsAbsent(err) {
				err = nil
			}
			return e, err
		})
	maps.DeleteFunc(s.retired, func(_ catalog.SchemaKey, e catalog.Entry) bool { return e.Text == "" })
	return s, err
}

// readEach calls read for several of the distinct keys at a time.
func readEach[K comparable, V any](ctx context.Context, keys []K, progress Progress,
	read func(context.Context, K) (V, error)) (map[K]V, error) {
	found := map[K]V{}
	var mu sync.Mutex
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(parallelReads)
	for _, key := range keys {
		group.Go(func() error {
			value, err := read(ctx, key)
			if err != nil {
				return err
			}
			mu.Lock()
			defer mu.Unlock()
			found[key] = value
			progress(len(found), len(keys))
			return nil
		})
	}
	return found, group.Wait()
}
