package image

import (
	"context"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"

	"varve/metadata"
)

// partitionColumns are partitions turned into one array per column: Postgres takes thousands of
// them in one statement. Columns that are arrays themselves travel as text, since arrays of arrays
// cannot have rows of different lengths.
type partitionColumns struct {
	topics                                         []metadata.TopicID
	indexes, leaderEpochs, partitionEpochs, states []int32
	replicas, adding, removing, dirs, reasons      []string

	// What a broker's death makes of its thousands of partitions are few different states: they
	// travel once.
	known                  map[partitionState]int32 // the states' numbers, from 1
	leaders                []int32
	recovery               []int16
	isr, elr, lastKnownELR []string
	bucketInSync           []bool
}

// partitionState is who leads and who is in sync.
type partitionState struct {
	leader                 int32
	recovery               int16
	isr, elr, lastKnownELR string
	bucketInSync           bool
}

// SavePartitions writes what elections, in-sync sets and reassignments change of partitions that
// are locked already. No partition may be named twice.
func SavePartitions(ctx context.Context, tx pgx.Tx, changed []*metadata.Partition) error {
	var c partitionColumns
	for _, p := range changed {
		c.addState(p)
		c.addPlacement(p)
	}
	return c.save(ctx, tx)
}

// SaveCleanElections is SavePartitions where only leaders and in-sync sets change: half the work,
// and a broker's death elects thousands. An unclean election may also change a directory, and any
// may complete a reassignment.
func SaveCleanElections(ctx context.Context, tx pgx.Tx, changed []*metadata.Partition) error {
	var c partitionColumns
	for _, p := range changed {
		c.addState(p)
	}
	return c.save(ctx, tx)
}

// save leaves the placement as it is when there is none: unnest fills columns that are too short
// with NULL. A manual reassignment renews placed_at up to the change that completes it.
func (c *partitionColumns) save(ctx context.Context, tx pgx.Tx) error {
	if len(c.topics) == 0 {
		return nil
	}
	_, err := tx.Exec(ctx, `WITH s AS MATERIALIZED (
			SELECT state, leader, recovery, isr::int[] AS isr, elr::int[] AS elr,
				last_known_elr::int[] AS last_known_elr, bucket_in_sync
			FROM unnest($1::int[], $2::smallint[], $3::text[], $4::text[], $5::text[], $16::bool[]) WITH ORDINALITY
				AS s (leader, recovery, isr, elr, last_known_elr, bucket_in_sync, state))
		UPDATE partition p SET changed = pg_current_xact_id(), leader = s.leader, leader_epoch = n.leader_epoch, partition_epoch = n.partition_epoch,
			recovery = s.recovery, isr = s.isr, elr = s.elr, last_known_elr = s.last_known_elr,
			bucket_in_sync = s.bucket_in_sync,
			replicas = coalesce(n.replicas::int[], p.replicas), adding = coalesce(n.adding::int[], p.adding),
			removing = coalesce(n.removing::int[], p.removing), dirs = coalesce(n.dirs::uuid[], p.dirs),
			move_reason = nullif(coalesce(n.reason, p.move_reason), ''),
			move_replicas = CASE WHEN n.reason IS NULL THEN p.move_replicas
				WHEN n.reason <> '' THEN n.replicas::int[] END,
			placed_at = CASE WHEN p.adding || p.removing <> '{}' AND p.move_replicas IS DISTINCT FROM p.replicas
				THEN now() ELSE p.placed_at END
		FROM unnest($6::uuid[], $7::int[], $8::int[], $9::int[], $10::int[], $11::text[], $12::text[],
				$13::text[], $14::text[], $15::text[])
			AS n (topic_id, partition, leader_epoch, partition_epoch, state, replicas, adding, removing, dirs, reason)
			JOIN s USING (state)
		WHERE p.topic_id = n.topic_id AND p.partition = n.partition`,
		c.leaders, c.recovery, c.isr, c.elr, c.lastKnownELR,
		c.topics, c.indexes, c.leaderEpochs, c.partitionEpochs, c.states, c.replicas, c.adding, c.removing, c.dirs,
		c.reasons, c.bucketInSync)
	return err
}

func (c *partitionColumns) addState(p *metadata.Partition) {
	c.topics = append(c.topics, p.TopicID)
	c.indexes = append(c.indexes, p.TopicPartition.Partition)
	c.leaderEpochs = append(c.leaderEpochs, p.LeaderEpoch)
	c.partitionEpochs = append(c.partitionEpochs, p.PartitionEpoch)
	c.states = append(c.states, c.numberState(partitionState{int32(p.Leader), int16(p.Recovery), idArray(p.ISR),
		idArray(p.ELR), idArray(p.LastKnownELR), p.BucketInSync}))
}

// numberState returns the number of s, which it gives to a state that is new.
func (c *partitionColumns) numberState(s partitionState) int32 {
	if n, ok := c.known[s]; ok {
		return n
	}
	if c.known == nil {
		c.known = map[partitionState]int32{}
	}

	c.leaders = append(c.leaders, s.leader)
	c.recovery = append(c.recovery, s.recovery)
	c.isr = append(c.isr, s.isr)
	c.elr = append(c.elr, s.elr)
	c.lastKnownELR = append(c.lastKnownELR, s.lastKnownELR)
	c.bucketInSync = append(c.bucketInSync, s.bucketInSync)

	// WITH ORDINALITY counts from 1: the number of a state is its place in the columns.
	n := int32(len(c.leaders))
	c.known[s] = n
	return n
}

func (c *partitionColumns) addPlacement(p *metadata.Partition) {
	c.replicas = append(c.replicas, idArray(p.Replicas))
	c.adding = append(c.adding, idArray(p.Adding))
	c.removing = append(c.removing, idArray(p.Removing))
	c.reasons = append(c.reasons, p.MoveReason)

	dirs := make([]string, len(p.Dirs))
	for i, d := range p.Dirs {
		dirs[i] = d.String()
	}
	c.dirs = append(c.dirs, arrayText(dirs))
}

func idArray(ids []metadata.BrokerID) string {
	words := make([]string, len(ids))
	for i, id := range ids {
		words[i] = strconv.Itoa(int(id))
	}
	return arrayText(words)
}

// arrayText is Postgres's text form of an array of words that need no quotes.
func arrayText(words []string) string { return "{" + strings.Join(words, ",") + "}" }
