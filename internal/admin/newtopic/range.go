package newtopic

// A Range is what JSON says of the records that topic fork and topic restore --records give a
// partition of the new topic.
type Range struct {
	Partition int32 `json:"partition"`
	First     int64 `json:"first_offset"`
	End       int64 `json:"end_offset"` // one past the last one
	Bytes     int64 `json:"bytes"`
	// More says that later records belong to it, which are not in the bucket yet.
	More bool `json:"more,omitempty"`
	// MayLackKeys says that compaction may have removed keys that were written again behind End.
	MayLackKeys bool `json:"may_lack_keys,omitempty"`
}
