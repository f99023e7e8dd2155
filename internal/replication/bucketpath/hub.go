package bucketpath

import (
	"context"

	"varve/internal/base/jobs"
	"varve/internal/replication/rebuilt"
	"varve/metadata"
)

// A Hub connects the replicas, the tier and the server of one broker. The tier sets Read
// before any partition exists, unless it has no tails.
type Hub struct {
	// Changed is notified when a partition that has chosen the bucket may have begun to lead.
	Changed jobs.Signal
	// Read returns the checked batches of each pointer, or nil where it fails. It takes about a second at most.
	Read func(ctx context.Context, leader metadata.BrokerID, pointers []Pointer) [][]byte

	Producers Producers
}

// A Replica is a partition's part in this path. It is safe for concurrent use.
type Replica interface {
	// Update returns true if Notify is due. That comes after the updates of a whole object, so that a follower gets all
	// its pointers together.
	Update(Update) bool
	Notify()
	// Path is Direct unless it leads.
	Path() Path
	// Serve returns what a follower whose log ends at offset is told, and up to where it may get bytes if that has no
	// pointers.
	Serve(follower metadata.BrokerID, offset int64, wantsBytes bool) (_ Response, end int64)
	// Inherited returns the Inheritable offset that it was last told as a follower, and in which epoch; or 0.
	Inherited() (offset int64, leaderEpoch int32)
	// RebuiltIn returns the leader epoch in which this process has last rebuilt the log, or -1.
	RebuiltIn() int32
	// RebuiltEnd returns up to where that rebuild has found committed records in the bucket. It is 0 if the rebuild has
	// kept the local log, of which the bucket may lack any part.
	RebuiltEnd() int64
	// State returns the state at the end of a led log. ok is false if no takeover would use it, or if it is large.
	State() (_ rebuilt.State, ok bool)
}
