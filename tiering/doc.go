// Package tiering keeps history in the bucket: it uploads sealed segments with their indexes, reads
// them back, applies retention over both tiers and rebuilds a partition from what is live.
//
// Every sealed segment becomes two objects, the segment's exact bytes and a bundle of everything
// else (docs/internals/format/segment-object.md), and one row in the manifest: intent before the first byte
// is sent, live in one transaction fenced by the leader epoch, doomed when retention named it, gone
// when its objects are deleted. What follows from that order:
//
//  1. a local segment goes only when its whole range is live, of the same leader epochs, or when it
//     lies below the log start;
//  2. nothing is deleted from the bucket that a doomed row does not name, or an intent that was
//     given up;
//  3. a crash between any two steps leaves an intent and objects that the sweeper removes, never a
//     hole;
//  4. a bucket or a database that does not answer delays uploads and deletions, and the compaction
//     of a log that is being uploaded as a whole, and nothing else;
//  5. an object that is damaged or missing is replaced by one with the same records, if a replica has
//     them, and what only a local disk has of it stays there until then.
//
// This package is the public API, and assembles the parts. The work is done below internal, where the
// aliases here have their full documentation. Each of those packages imports only earlier ones:
//
//	segment
//	manifest, tail
//	reader, tier, replay
//	upload, retention, erase, merge, compact, repair, rebuild, clone, ship, pin
//	logcopy
//
// Drivers are sub-packages named after what they depend on: file, minio, s3; buckettest is the
// suite that all of them pass.
package tiering
