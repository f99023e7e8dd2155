package tiering

import (
	"varve/tiering/internal/logcopy"
	"varve/tiering/internal/manifest"
)

// A CopyChain is one state of a compacted log.
type CopyChain = logcopy.CopyChain

// Found is what a restore knows of one partition.
type Found = logcopy.Found

// CopyChains returns the states of the log that the bucket has, the best one first.
func CopyChains(f Found) []*CopyChain { return logcopy.CopyChains(f) }

// Imports is where the segments of topics are recorded that come from another cluster.
type Imports = manifest.Imports

// ErasedSegments is what an erasure needs of the manifest, besides its live segments.
type ErasedSegments = manifest.ErasedSegments

// Manifest is where uploads are recorded.
type Manifest = manifest.Manifest

// SegmentLister lists the live segments of a partition with EndOffset > from by offset, at most
// limit.
type SegmentLister = manifest.SegmentLister

// Ledger is where deletions are recorded before and after they happen.
type Ledger = manifest.Ledger

// Requests are what somebody wants leaders to upload.
type Requests = manifest.Requests

// Wishes are the partitions whose newest records somebody wants in the bucket soon, such as varve
// topic fork.
type Wishes = manifest.Wishes

// Damages are the live segments whose objects in the bucket are damaged or missing, as far as
// somebody has noticed.
type Damages = manifest.Damages

// Deletions is what there is to delete from the bucket, and what was deleted.
type Deletions = manifest.Deletions
