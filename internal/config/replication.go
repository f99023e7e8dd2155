package config

import "errors"

// ReplicationPath is the topic setting that says where followers get records.
const ReplicationPath = "varve.replication.path"

// LeaderRack is the topic setting that says where its leaders should be.
const LeaderRack = "varve.leader.rack"

const replicationFallback = "varve.replication.fallback"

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
		topicChoice(replicationFallback, String, "", "direct",
			"What a topic that replicates through the bucket does when that fails: direct goes on without it, and "+
				"none refuses writes.", "direct", "none"),
		{Name: LeaderRack, Type: String, Topic: true, Dynamic: true,
			Doc: "The rack of the topic's preferred leaders, if it has replicas there. It needs varve.balance=full."},
	}
}

func (t *Topic) parseReplication(text func(string) string) Replication {
	return Replication{ViaBucket: text(ReplicationPath) == "bucket", NoFallback: text(replicationFallback) == "none",
		NoTail: !t.InBucket() || t.RemoteCopyDisabled}
}

func (b *Broker) checkReplication(t *Topic) error {
	if t.Replication.ViaBucket && (t.Replication.NoTail || b.TailInterval == 0) {
		return errors.New(ReplicationPath + "=bucket needs tail objects: give the cluster a bucket and a " +
			"varve.tail.interval.ms above 0, and leave the topic's uploads on")
	}
	return nil
}
