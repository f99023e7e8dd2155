package commit

import (
	"context"

	"varve/internal/config"
	"varve/internal/table"
	"varve/metadata"
)

// An action makes a table agree with its topic's settings. Its text is for the log.
type action string

const (
	keep    action = ""
	create  action = "created: the table is enabled"
	drop    action = "dropped: the table is disabled, or the topic is gone"
	rebuild action = "rebuilt: " + config.TableInfer + " has changed"
)

// decide takes nil for a table or topic that does not exist.
func decide(t *table.Table, topic *metadata.Topic, settings config.Table) action {
	switch {
	case t != nil && t.Purged:
		return drop
	case topic == nil || !topic.IsVisible(): // it may be restored
		return keep
	case t == nil && settings.Enabled:
		return create
	case t != nil && !settings.Enabled:
		return drop
	case t != nil && t.Infer != settings.Infer:
		return rebuild
	}
	return keep
}

// reconcile creates, drops or rebuilds a topic's table t, and publishes the result.
func (c *Committer) reconcile(ctx context.Context, topic metadata.TopicID, t *table.Table) error {
	if err := c.slots.Acquire(ctx, 1); err != nil {
		return err
	}
	next, err := c.applySettings(ctx, topic, t)
	c.slots.Release(1)
	if table.IsRefusal(err) { // the next run sees what has changed
		return nil
	} else if err != nil || next == nil {
		return err
	}
	return c.maintain(ctx, *next, 0)
}

// applySettings returns the table if it needs to be published.
func (c *Committer) applySettings(ctx context.Context, topic metadata.TopicID, t *table.Table) (*table.Table, error) {
	// An image that is older than t may lack the very setting for which another broker has created it.
	version, err := c.cfg.Version(ctx)
	if err != nil {
		return nil, err
	}
	if err := c.cfg.CheckOwner(ctx); err != nil {
		return nil, err
	}
	im, topics := c.cfg.Topics()
	if im.Version < version {
		return nil, table.ErrConflict
	}

	settings := settingsIn(topics, topic)
	do := decide(t, im.Topics[topic], settings)
	switch do {
	case keep:
		return t, nil
	case create:
		t = &table.Table{}
		*t, err = c.cfg.Store.Create(ctx, topic, settings.Infer)
	case drop:
		t, err = nil, c.cfg.Store.Drop(ctx, *t)
	case rebuild:
		err = c.cfg.Store.Rebuild(ctx, *t, settings.Infer, c.queryGrace(topic))
	}
	if err == nil {
		c.cfg.Logger.Info("table changed to match its topic", "topic", c.topicName(topic), "reason", string(do))
	}
	return t, err
}
