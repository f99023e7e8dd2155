package group

import (
	"slices"
	"time"

	"varve/coordinator"
	"varve/internal/base/wait"
	"varve/metadata"
)

// idleGroup is a group whose offsets may expire.
type idleGroup struct {
	id    string
	group kind
	quiet bool // nothing has happened to the group for long: it goes with the last of its offsets
}

// expire looks for expired offsets every RetentionCheckInterval.
func (c *Coordinator) expire() {
	for {
		wait.Sleep(c.ctx, c.cfg.RetentionCheckInterval)
		for shard := range int32(metadata.GroupShards) {
			if c.ctx.Err() != nil {
				return
			}
			c.expireShard(shard)
		}
	}
}

// expireShard forgets the expired offsets of a shard, and its empty groups that have none left.
// What fails is found again by the next pass.
func (c *Coordinator) expireShard(shard int32) {
	// Commits that were accepted before this time are in Postgres by now, or were refused.
	quietSince := c.shell.Clock().Now().Add(-2 * c.cfg.CommitTimeout)
	groups, err := coordinator.Read(c.ctx, c.shell, shard, func(groups map[string]*group) []idleGroup {
		var idle []idleGroup
		for id, g := range groups {
			if g.mayForget() {
				idle = append(idle, idleGroup{id, g.kind, g.idleSince(quietSince)})
			}
		}
		return idle
	})
	if err != nil {
		return // another broker's, or not loaded yet
	}
	for _, g := range groups {
		c.expireGroup(g, quietSince)
	}
}

// expireGroup forgets the offsets of a group that have expired by Postgres' time.
func (c *Coordinator) expireGroup(g idleGroup, quietSince time.Time) {
	clock := c.shell.Clock()
	now, sure := clock.NowForExpiry()
	groupNow := clock.Now()
	if !sure || c.ctx.Err() != nil || clock.Outage() {
		return
	}

	// What is undecided is read first: an offset that is decided after that is not missed.
	undecided, err := c.undecided(c.ctx, g.id)
	if c.shell.Observe(err) != nil {
		return
	}
	offsets, err := c.cfg.Store.FetchOffsets(c.ctx, g.id, nil)
	if c.shell.Observe(err) != nil {
		return
	}

	// An offset that a transaction is about to replace stays until then, as in Kafka.
	offsets = slices.DeleteFunc(offsets, func(o metadata.Offset) bool { return undecided[o.TopicPartition] })

	reply := coordinator.NewReply[int]()
	n, refused := ask(c.ctx, c, g.id, expireEvent{reply, offsets, c.cfg.OffsetsRetention, now, groupNow}, reply)
	if refused != nil {
		return
	}
	if n > 0 {
		c.metrics.expiredOffsets.Add(float64(n))
		c.log.Info("offsets expired", "group", g.id, "offsets", n)
	}
	if n < len(offsets) || len(undecided) > 0 || !g.quiet {
		return
	}

	// The group is deleted only if it is the very one that was read above. Another one under its id
	// shows that this broker had lost the shard: others may have taken commits meanwhile.
	done := coordinator.NewReply[nothing]()
	_, refused = ask(c.ctx, c, g.id, deleteEvent{done, g.group, quietSince}, done)
	if refused == nil {
		c.metrics.expired.Inc()
		c.log.Info("group expired", "group", g.id)
	}
}
