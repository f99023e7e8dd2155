package backup

import "varve/internal/bucket/compaction"

// The databases of other programs may lack newer methods. Each function here returns nil then, and its caller
// leaves out a step for which there is no substitute.

// asEditable is for the adoption by lineage.
func asEditable(store Manifest) editable {
	complete, _ := store.(editable)
	return complete
}

// asInputStore is for the inputs of a lost result of compaction.
func asInputStore(store Manifest) compaction.InputStore {
	complete, _ := store.(compaction.InputStore)
	return complete
}

// asFinder is for a drill's comparison of segments.
func asFinder(store Live) segmentFinder {
	complete, _ := store.(segmentFinder)
	return complete
}

// asRegistry is for a drill's comparison of schemas.
func asRegistry(store Segments) withRegistry {
	complete, _ := store.(withRegistry)
	return complete
}

// asIndexObserver is for the report of a restore.
func asIndexObserver(store Manifest) indexObserver {
	complete, _ := store.(indexObserver)
	return complete
}
