package metadata

// A CutTransaction is open where the bucket's segments of a partition end. Only records of decided
// transactions are uploaded, so its marker was on the disks alone. If those are lost, no
// coordinator knows that the marker has to be written again.
type CutTransaction struct {
	TopicPartition
	Producer Producer // as its records name it
	First    int64    // the offset of its first record in the partition
	// Outcome is Committed or Aborted if the last segment tells it. Then the partition's next leader
	// writes the marker. Segments of the releases do not.
	Outcome Outcome
	// Whole is true if the bucket is known to have all records that it had in the partition.
	Whole bool
}
