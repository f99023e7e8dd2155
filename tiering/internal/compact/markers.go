package compact

import (
	"varve/commitlog/record"
	"varve/internal/bucket/compaction"
)

// A marker has to outlive the objects with the records of its transaction. So the pass that finds these records gone
// stamps it with the time, as its delete horizon. It goes when all objects from before that time are deleted.

// A markerAction is what a pass does to a marker.
type markerAction int

const (
	keepMarker markerAction = iota
	stampMarker
	unstampMarker // a mirror has brought the stamp, or the records have come back
	removeMarker
)

// actionFor returns what becomes of the marker b. isEmpty says that no batch of its transaction is left.
func actionFor(b record.Batch, isEmpty bool, horizon compaction.Horizon) markerAction {
	stamp, isStamped := b.DeleteHorizonMs()
	switch {
	case !isEmpty && isStamped:
		return unstampMarker
	case !isEmpty:
		return keepMarker
	case !isStamped:
		return stampMarker
	case b.LastOffset() < horizon.Offset && stamp <= horizon.At.UnixMilli():
		// A finished pass has seen all markers below the horizon, and has taken the stamps that were not true.
		return removeMarker
	}
	return keepMarker
}

// withoutStamp returns the marker m of b as a broker writes it.
func withoutStamp(b record.Batch, m record.Marker) record.Batch {
	out := record.NewMarker(b.ProducerID(), b.ProducerEpoch(), m, b.MaxTimestamp())
	out.SetBaseOffset(b.BaseOffset())
	out.SetLeaderEpoch(b.LeaderEpoch())
	return out
}
