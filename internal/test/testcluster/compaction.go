package testcluster

import (
	"fmt"
	"testing"

	"varve/internal/config/feature"
	"varve/internal/test/testpg"
	"varve/metadata"
)

// FeatureLevel has a new cluster begin at an older level, as after an upgrade of its brokers alone. At
// feature.Takeover, replicas compact their own logs, and the bucket has a copy.
func FeatureLevel(level feature.Level) ClusterOption {
	return func(c *clusterConfig) { c.level = level }
}

// StoreLevel is FeatureLevel for a cluster whose brokers have yet to be started. A restored database keeps its level.
func (c *Cluster) StoreLevel(t testing.TB, level feature.Level) {
	t.Helper()
	testpg.Exec(t, c.DatabaseURL(), fmt.Sprintf(`INSERT INTO broker_config (broker_id, name, value)
		VALUES (-2, '%s', '%d') ON CONFLICT DO NOTHING`, feature.Name, level))
}

// Compact uploads the sealed segments, and runs the passes that are due, in the bucket or on the disks. It needs
// ManualJobs. With varve.upload.max.age.ms=1 it seals the active segments first, unless they are younger than that.
// Consumers see the result a moment later, when the brokers have the new metadata.
func (c *Cluster) Compact(t testing.TB) {
	t.Helper()
	c.RunJobs(t, "tail", "tail-report", "upload", "compact-small", "compact-large", "compaction")
}

// ExpireTombstones deletes the objects that compaction has replaced so far, for which tombstones and markers wait. With
// ManualJobs it also runs the passes that remove these, in small topics whose delete.retention.ms has passed. Otherwise
// it only lets the next sweep delete the objects, and the caller repeats it.
func (c *Cluster) ExpireTombstones(t testing.TB) {
	t.Helper()
	if !c.cfg.manual {
		c.ageCompacted(t)
		return
	}

	// An earlier horizon may be pending. The pass behind it stamps the markers, which need the next one.
	c.Compact(t)
	for range 3 {
		c.ageCompacted(t)
		c.RunJobs(t, "sweep")
		c.Compact(t)
	}
}

// ageCompacted ends the hold and the grace of replaced segments. Waiting for a broker's locks could be a deadlock.
func (c *Cluster) ageCompacted(t testing.TB) {
	t.Helper()
	testpg.Exec(t, c.DatabaseURL(), `UPDATE remote_segment
		SET changed_at = changed_at - interval '1 hour', claimed_until = NULL
		WHERE segment_id IN (SELECT segment_id FROM remote_segment
			WHERE state = 2 AND reason = '`+metadata.ReasonCompacted+`' AND changed_at > now() - interval '1 hour'
				AND claimed_until IS DISTINCT FROM 'infinity'
			FOR UPDATE SKIP LOCKED)`)
}
