package commit

import (
	"context"
	"fmt"
	"time"

	"varve/internal/base/textfmt"
	"varve/internal/config"
	"varve/internal/config/feature"
	"varve/internal/table"
	"varve/internal/table/work"
	"varve/metadata"
)

// An action makes a table agree with its topic's settings. Its text is for the log.
type action string

const (
	keep    action = ""
	create  action = "created: the table is enabled"
	drop    action = "dropped: the table is disabled, its rebuild is outdated, or the topic is gone"
	rebuild action = "rebuilt: its inference or declared schema has changed"
)

// defaultDelay is how long a table outlasts a default that only its committer may have, as in a rolling change.
const defaultDelay = 24 * time.Hour

// An agreement is how a table has compared with this broker's settings since it became the committer.
type agreement struct {
	// once says that they have matched. A broker reads its file only once, so a later change is the whole cluster's.
	once     bool
	deadline time.Time // zero while they match
}

// mismatch returns the setting that t does not match, if any, and the remedy.
func mismatch(t *table.Table, settings config.Table) (name string, _ action) {
	do := rebuild
	if t.Successor {
		do = drop
	}
	switch {
	case t.Latest && !settings.Latest:
		return config.TableLatest, drop
	case !settings.Has(t.Latest):
		return config.TableEnable, drop
	case t.HasSuccessor:
	case t.Subject != settings.Subject || t.Message != settings.Message:
		return config.TableSubject, do
	case t.Infer != settings.Infer:
		return config.TableInfer, do
	}
	return "", keep
}

// wouldLoseRows reports whether a rebuild has to discard the table first, and the log may lack some of its rows.
func wouldLoseRows(im *metadata.Image, do action, settings config.Table) bool {
	return do == rebuild && settings.Compacted && im.CheckLevel(feature.TableRebuilds) != nil
}

// compare updates a. While t does not match settings, it returns a message for operators.
func (c *Committer) compare(a *agreement, im *metadata.Image, t *table.Table, settings config.Table) string {
	name, do := mismatch(t, settings)
	if wouldLoseRows(im, do, settings) {
		return fmt.Sprintf("the change of %s waits: %v", name, im.CheckLevel(feature.TableRebuilds))
	}
	if topic := im.Topics[t.Topic]; name == "" || topic == nil || !topic.IsVisible() {
		own := im.BrokerConfigs[c.cfg.Self]
		*a = agreement{once: name == "" && own[config.TableEnable] == "" && own[config.TableInfer] == ""}
		return ""
	}
	if c.decide(im, slotOf(t), t, settings) != keep { // the next run acts
		return ""
	}
	if a.deadline.IsZero() {
		a.deadline = c.cfg.Now().Add(defaultDelay)
		c.cfg.Logger.Warn("a table does not match this broker's default, and loses its files in a day",
			"topic", c.topicName(t.Topic), "reason", name, "hint", "set it on the topic, or for the whole cluster")
	}
	return fmt.Sprintf("broker %d has another default of %s, so the table falls behind and loses its files at %s: "+
		"set it on the topic, or for the whole cluster", c.cfg.Self, name, textfmt.UTC(a.deadline))
}

// decide takes nil for a table that does not exist.
func (c *Committer) decide(im *metadata.Image, id slot, t *table.Table, settings config.Table) action {
	topic := im.Topics[id.topic]
	switch {
	case t != nil && t.Purged:
		return drop
	case topic == nil || !topic.IsVisible(), t == nil && !settings.Has(id.latest): // a deleted topic may be restored
		return keep
	case t == nil:
		return create
	}

	name, do := mismatch(t, settings)
	if wouldLoseRows(im, do, settings) {
		return keep
	}
	a := c.scheduleOf(id).agreement
	shared := name == config.TableLatest || name == config.TableSubject || topic.Configs[name] != "" ||
		im.BrokerConfigs[c.cfg.Self][name] == "" && (a.once || im.BrokerConfigs[metadata.NoBroker][name] != "")
	if shared || !a.deadline.IsZero() && !c.cfg.Now().Before(a.deadline) {
		return do
	}
	return keep
}

// reconcile creates, drops or rebuilds a topic's table t, and publishes the result.
func (c *Committer) reconcile(ctx context.Context, id slot, t *table.Table) error {
	done, err := c.admit(ctx, new(id.table()))
	if err != nil {
		return err
	}
	next, err := c.applySettings(ctx, id, t)
	done()
	if table.IsRefusal(err) { // the next run sees what has changed
		return nil
	} else if err != nil || next == nil {
		return err
	}
	return c.maintain(ctx, *next, 0)
}

// applySettings returns the table if it needs to be published.
func (c *Committer) applySettings(ctx context.Context, id slot, t *table.Table) (*table.Table, error) {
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

	topic, wanted := id.topic, id.table()
	settings := settingsIn(topics, topic)
	wanted.Decoding, wanted.Legacy = work.Decoding(settings), im.CheckLevel(feature.TableRebuilds) != nil
	do := c.decide(im, id, t, settings)
	switch do {
	case keep:
		return t, nil
	case create:
		t = &table.Table{}
		*t, err = c.cfg.Store.Create(ctx, wanted)
	case drop:
		if err = c.PutTombstone(ctx, t); err == nil {
			t, err = nil, c.cfg.Store.Drop(ctx, *t)
		}
	case rebuild:
		if wanted.Successor = true; wanted.Legacy {
			t.Decoding = wanted.Decoding
			err = c.cfg.Store.Reset(ctx, *t, c.queryGrace(topic))
		} else {
			t.HasSuccessor = true
			_, err = c.cfg.Store.Create(ctx, wanted)
		}
	}
	if err == nil {
		c.cfg.Logger.Info("table changed to match its topic", "topic", c.topicName(topic), "reason", string(do))
	}
	return t, err
}

// Promote replaces the served table by its successor.
func (c *Committer) Promote(ctx context.Context, served, successor *table.Table) error {
	if err := c.cfg.CheckOwner(ctx); err != nil {
		return err
	}
	if err := c.PutTombstone(ctx, served); err != nil {
		return err
	}
	return c.cfg.Store.Promote(ctx, *successor, c.queryGrace(served.Topic))
}
