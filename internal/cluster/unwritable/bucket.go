package unwritable

import (
	"fmt"
	"maps"

	"varve/metadata"
)

// BucketAccess is what a broker reports of the bucket. Empty: nothing.
type BucketAccess string

// Silence proves nothing: the broker may be idle, or of a release that does not report. So while one reports
// NoBucket, those that can write there say so.
const (
	NoBucket  BucketAccess = "no bucket"
	HasBucket BucketAccess = "has bucket"
)

// bucketKey does not begin with prefix, or released brokers would take the entry for a failed directory.
func bucketKey(id metadata.BrokerID, epoch metadata.BrokerEpoch) string {
	return fmt.Sprintf("%d/bucket/%d", id, epoch)
}

// WithBucket returns s with the report of broker id.
func (s Set) WithBucket(id metadata.BrokerID, epoch metadata.BrokerEpoch, access BucketAccess) Set {
	if access == "" {
		return s
	}
	next := Set{bucketKey(id, epoch): string(access)}
	maps.Copy(next, s)
	return next
}

// Bucket returns the report of b, which may be nil. That of a fenced broker is void.
func (s Set) Bucket(b *metadata.Broker) BucketAccess {
	if len(s) == 0 || b == nil || b.Fenced {
		return ""
	}
	return BucketAccess(s[bucketKey(b.ID, b.Epoch)])
}

// FirstReporting returns the lowest id among the brokers that report access, or NoBroker.
func (s Set) FirstReporting(access BucketAccess, brokers map[metadata.BrokerID]*metadata.Broker) metadata.BrokerID {
	first := metadata.NoBroker
	for id, b := range brokers {
		if s.Bucket(b) == access && (first == metadata.NoBroker || id < first) {
			first = id
		}
	}
	return first
}
