// Package tiering keeps history in the bucket: it uploads sealed segments with their indexes, reads
// them back, applies retention over both tiers and rebuilds a partition from what is live.
//
// Every sealed segment becomes two objects, the segment's exact bytes and a bundle of everything
// else (docs/format/segment-object.md), and one row in the manifest: intent before the first byte
// is sent, live in one transaction fenced by the leader epoch, doomed when retention named it, gone
// when its objects are deleted. What follows from that order:
//
//  1. a local segment goes only when its whole range is live, of the same leader epochs, or when it
//     lies below the log start (rescue.go);
//  2. nothing is deleted from the bucket that a doomed row does not name, or an intent that was
//     given up;
//  3. a crash between any two steps leaves an intent and objects that the sweeper removes, never a
//     hole;
//  4. a bucket or a database that does not answer delays uploads and deletions, and the compaction
//     of a log that is being uploaded as a whole, and nothing else;
//  5. an object that is damaged or missing is replaced by one with the same bytes, if a replica has
//     them, and what only a local disk has of it stays there until then.
//
// All segments take one way into the bucket: build makes one of a source, and a Publisher stages and
// commits it. Its bundle states its Lineage.
//
// An Eraser rewrites objects and local segments without the records of some keys.
//
// Of compacted topics the bucket can have copies, which follow other rules: see updateCopy.
//
// Drivers are sub-packages named after what they depend on: file, minio, s3; buckettest is the
// suite that all of them pass.
package tiering
