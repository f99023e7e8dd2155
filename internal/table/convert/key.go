package convert

import (
	"context"
	"errors"

	"varve/internal/registry/catalog"
	"varve/internal/registry/recordkey"
	"varve/internal/registry/serde"
	"varve/internal/table"
)

func (cfg *Config) keyTopic() recordkey.Topic {
	return recordkey.Topic{Name: cfg.Topic, Context: cfg.Context, Origin: cfg.Origin}
}

// decodeKey returns the value of table.KeyColumn, and adds that column for the first key that has one. Where it
// returns nil, latest.Resolve tries again, so a schema that is registered later gives no key a second identity.
func (c *Converter) decodeKey(ctx context.Context, r *row) ([]byte, error) {
	if !c.cfg.DecodeKeys || r.Key == nil || r.HeaderCount > maxHeaders {
		return nil, nil
	}
	decoded, s, err := c.keys.Identify(ctx, r.Key, r.LastHeader(serde.Key.Header()))
	if errors.Is(err, recordkey.ErrUndecoded) && c.cfg.AwaitImport != nil && !c.awaitedKeys {
		if err := c.cfg.AwaitImport(ctx); err != nil {
			return nil, err
		}
		c.keys, c.awaitedKeys = recordkey.NewDecoder(c.cfg.Registry, c.cfg.keyTopic()), true
		return c.decodeKey(ctx, r)
	}
	if err != nil && !errors.Is(err, recordkey.ErrUndecoded) {
		return nil, err
	}
	if decoded == nil {
		return nil, nil
	}

	// The table compares decoded keys once it has the column, also those that it must not show.
	if !c.hasKeyField {
		if err := c.evolve(ctx, table.WithKeyField); err != nil {
			return nil, err
		}
		c.hasKeyField = true
	}
	if shown, err := c.showsKeysOf(ctx, s); err != nil || !shown {
		return nil, err
	}
	return decoded, nil
}

// showsKeysOf reports whether the table may disclose the schema of a key. s is nil for a key without one.
func (c *Converter) showsKeysOf(ctx context.Context, s *catalog.Schema) (bool, error) {
	if s == nil || c.cfg.Readable == nil {
		return true, nil
	}
	if shown, known := c.shownKeys[s.Key()]; known {
		return shown, nil
	}

	state := c.cfg.Registry.State()
	found, err := c.firstPermitted(ctx, state, state.ResolveAlias(c.cfg.keyTopic().Subject()),
		state.VersionsOf(s.Key(), catalog.Permanent))
	if err != nil {
		return false, err
	}
	c.shownKeys[s.Key()] = found.Schema != nil && found.only == nil
	return c.shownKeys[s.Key()], nil
}
