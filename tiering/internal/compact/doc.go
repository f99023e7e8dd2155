// Package compact compacts partitions in the bucket, as their leader (docs/internals/design/0022-compaction.md).
//
// A pass reads the live segments twice. The scan finds the records that later ones supersede, in bounded memory. The
// rewrite then replaces the segments that lose something, oldest first, each in an edit of its own. Four rules make any
// gapless mixture of old and new segments right, if the log reaches as far as their CompactedTo:
//
//  1. Local logs, tails and uploads have all their records.
//  2. A value goes only if it has no key, is aborted, or is superseded by a record that is committed below CompactedTo.
//  3. A tombstone or marker outlives every object with records that it decides (horizon.go).
//  4. Below the partition's compacted offset only the bucket counts (commitlog.Log.SetRemoteCompacted).
package compact
