package bucketpath

import (
	"context"

	"varve/internal/base/jobs"
	"varve/metadata"
)

// A Hub connects the parts of one broker, whose released configurations have no fields for that. The tier sets Read
// before any partition exists, unless it has no tails.
type Hub struct {
	// Changed is notified when a partition that has chosen the bucket may have begun to lead.
	Changed jobs.Signal
	// Read returns the checked batches of each pointer, or nil where it fails. It takes about a second at most.
	Read func(ctx context.Context, leader metadata.BrokerID, pointers []Pointer) [][]byte

	Producers Producers
}

// HubOf returns the Hub of a store that has one, or else one that connects nothing. See memory.BudgetOf.
func HubOf(store any) *Hub {
	if s, ok := store.(interface{ ReplicationHub() *Hub }); ok {
		return s.ReplicationHub()
	}
	return &Hub{Changed: jobs.NewSignal()}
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
}

// A Field is embedded by a released type, whose API it leaves unchanged.
type Field[T any] struct{ value T }

// NewField returns a Field with a value.
func NewField[T any](value T) Field[T] { return Field[T]{value} }

func (f *Field[T]) field() *T { return &f.value }

// In returns the value of the Field that holder embeds.
func In[T any](holder interface{ field() *T }) *T { return holder.field() }

// Of returns the Replica of a partition.
func Of(partition interface{ field() *Replica }) Replica { return *partition.field() }
