// Package protocol has Varve's additions to the Kafka protocol: tagged fields, which Kafka and earlier
// releases ignore. They stay served. A new operation belongs in the admin API instead.
package protocol

import (
	"encoding/json"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A Tag is the number of a tagged field. Kafka counts its own from 0.
type Tag uint32

// The tags. Released brokers and commands use these numbers.
const (
	// RegistryURL and HTTPURL are empty in a DescribeCluster request, and have the URL of the schema
	// registry or of the HTTP port in its response. Empty means that the broker has none.
	RegistryURL Tag = 0x76617252
	HTTPURL     Tag = 0x76617257
	// FromBroker marks a Produce request as a broker's.
	FromBroker Tag = 0x76617262
	// Erasures has the JSON of a metadata.TopicPartition in a DescribeCluster request, and of a
	// metadata.ErasureSummary in its response.
	Erasures Tag = 0x76617265
	// Health has a scope in a DescribeCluster request, and JSON in its response.
	Health Tag = 0x76617268
	// ShareStats has a group id in a ListOffsets request, and JSON in each partition of its response.
	ShareStats Tag = 0x76617271
	// TopicID adds a topic's id to brokers' requests about transactions, in which Kafka has only names.
	TopicID Tag = 0x76617276
	// MarkerOrder lets a leader recognise a marker that is sent again. It has two numbers of 8 bytes: one
	// for the coordinator's process, and a sequence number within that process.
	MarkerOrder Tag = 0x76617277
	// Sizes is empty in a ListOffsets request, and has the sizes of each partition in its response.
	// DescribeLogDirs would need a permission on the cluster, and covers the bucket only for all topics at once.
	Sizes Tag = 0x7661727a
	// OnDisk makes DescribeProducers return a leader's segments. It has the id in each topic of a request.
	// That request needs only READ on the topic, which brokers have already.
	OnDisk Tag = 0x76617280
	// CommitSearch has a JSON query in a WriteTxnMarkers request without markers, and the result in its
	// response. That request needs the permission of a broker, and reaches deleted topics.
	CommitSearch Tag = 0x76617281
	// Commit describes the transaction of a commit marker: see commits.Commit.Encode.
	Commit Tag = 0x76617282
	// UnshippedCommits is empty in a WriteTxnMarkers request, and has commit records as JSON in its response.
	UnshippedCommits Tag = 0x76617283
	// Decisions has what a coordinator has just written to Postgres, in a WriteTxnMarkers request without markers.
	Decisions Tag = 0x76617284
	// MirrorProbe names a mirror in such a request, and has what the broker finds at its source in the response.
	MirrorProbe Tag = 0x76617285
)

// Pointers has a bucketpath.Response in a partition of a follower's Fetch response.
const Pointers Tag = 0x76617286

// WantsBytes is empty in the Fetch request of a follower that cannot read the bucket.
const WantsBytes Tag = 0x76617287

// BucketInSync is empty in a Metadata request, and has a JSON boolean in each partition of its response.
const BucketInSync Tag = 0x76617288

// MarkerTime has the timestamp of a marker without a Commit, in ms as JSON.
const MarkerTime Tag = 0x76617289

// Set adds the field to tags, which keep value.
func (t Tag) Set(tags *kmsg.Tags, value []byte) { tags.Set(uint32(t), value) }

// In reports whether tags have the field, which may be empty.
func (t Tag) In(tags *kmsg.Tags) (found bool) {
	tags.Each(func(key uint32, _ []byte) { found = found || Tag(key) == t })
	return found
}

// Get returns the field's value, or nil if tags lack it.
func (t Tag) Get(tags *kmsg.Tags) (found []byte) {
	tags.Each(func(key uint32, value []byte) {
		if Tag(key) == t {
			found = value
		}
	})
	return found
}

// SetJSON adds the field with the JSON of value. After an error tags are unchanged.
func (t Tag) SetJSON(tags *kmsg.Tags, value any) error {
	encoded, err := json.Marshal(value)
	if err == nil {
		t.Set(tags, encoded)
	}
	return err
}

// GetJSON decodes the field into value. A missing field is an error.
func (t Tag) GetJSON(tags *kmsg.Tags, value any) error { return json.Unmarshal(t.Get(tags), value) }
