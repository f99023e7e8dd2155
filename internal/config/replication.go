package config

import (
	"errors"
	"math"
)

// ReplicationPath is the topic setting that says where followers get records.
const ReplicationPath = "varve.replication.path"

// LeaderRack is the topic setting that says where its leaders should be.
const LeaderRack = "varve.leader.rack"

// ReplicationFallback is the topic setting that says what happens when the bucket fails.
const ReplicationFallback = "varve.replication.fallback"

// Replication is how a topic's records reach followers.
type Replication struct {
	ViaBucket  bool
	NoFallback bool
	NoTail     bool // the bucket gets no records of the topic
}

func replicationTopicTable() []Def {
	return []Def{
		topicChoice(ReplicationPath, String, "", "direct",
			"bucket has followers read records from the bucket, from feature level 4 on. That saves the traffic "+
				"between zones, and delays each acknowledgement until the bucket has the record.", "direct", "bucket"),
		topicChoice(ReplicationFallback, String, "", "direct",
			"What a topic that replicates through the bucket does when that fails: direct goes on without it, and "+
				"none refuses writes.", "direct", "none"),
		{Name: LeaderRack, Type: String, Topic: true, Dynamic: true,
			Doc: "The rack of the topic's leaders. New partitions and takeovers go there if a broker there can take " +
				"them. Existing partitions move there with varve.balance=full."},
	}
}

// BucketPath has a broker's settings for replication through the bucket.
type BucketPath struct {
	DefaultPath     string // varve.default.replication.path
	DefaultFallback string // varve.default.replication.fallback
	TailMaxBytes    int64  // varve.replication.tail.max.bytes, 0: no limit
	TailMaxObjects  int64  // varve.replication.tail.max.objects, 0: no limit
}

const (
	defaultPath     = "varve.default.replication.path"
	defaultFallback = "varve.default.replication.fallback"
	tailMaxBytes    = "varve.replication.tail.max.bytes"
	tailMaxObjects  = "varve.replication.tail.max.objects"
)

func replicationBrokerTable() []Def {
	const usesDefault = " of new topics that name none, and of topics whose own is deleted. Others keep theirs."
	return []Def{
		{Name: defaultPath, Type: String, Default: "direct", Broker: true, Dynamic: true,
			Check: oneOf(defaultPath, false, "direct", "bucket"),
			Doc:   "The " + ReplicationPath + usesDefault},
		{Name: defaultFallback, Type: String, Default: "direct", Broker: true, Dynamic: true,
			Check: oneOf(defaultFallback, false, "direct", "none"),
			Doc:   "The " + ReplicationFallback + usesDefault},
		brokerNumber(tailMaxBytes, Long, "268435456", true, 0, math.MaxInt64,
			"How many bytes of a broker's partitions with one replica on the bucket path may be only in tail objects. "+
				"Beyond that it uploads segments early. Less shortens a takeover, and costs requests. 0: no limit."),
		brokerNumber(tailMaxObjects, Long, "2048", true, 0, math.MaxInt64,
			"Like "+tailMaxBytes+", for the number of tail objects that a takeover has to read. 0: no limit."),
	}
}

func parseBucketPath(text func(string) string, number func(string) int64) BucketPath {
	return BucketPath{DefaultPath: text(defaultPath), DefaultFallback: text(defaultFallback),
		TailMaxBytes: number(tailMaxBytes), TailMaxObjects: number(tailMaxObjects)}
}

func (t *Topic) parseReplication(text func(string) string) Replication {
	return Replication{ViaBucket: text(ReplicationPath) == "bucket", NoFallback: text(ReplicationFallback) == "none",
		NoTail: !t.InBucket() || t.RemoteCopyDisabled}
}

func (b *Broker) checkReplication(t *Topic) error {
	if t.Replication.ViaBucket && (t.Replication.NoTail || b.TailInterval == 0) {
		return errors.New(ReplicationPath + "=bucket needs tail objects: give the cluster a bucket and a " +
			"varve.tail.interval.ms above 0, and leave the topic's uploads on")
	}
	return nil
}
