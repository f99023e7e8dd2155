// Package manifest knows which segments are live. The Catalog caches what Postgres says of them, and
// the Publisher is the only writer of their objects.
//
// Upload, import, merge, erasure, repair, the copy of a compacted log, fork and restored records share
// one pipeline. Each supplies batches, and describes its change as a metadata.SegmentEdit.
//
//  1. Build: segment.Build checks every batch, and computes checksums, chunk table and indexes.
//  2. Stage: the Publisher records the intent, compresses, chooses the storage class, stores both
//     objects, and checks them and the bucket's owner. A segment of more than 64 MiB goes in up to 16
//     parallel parts, from a file.
//  3. Commit: ApplyEdits in internal/store/manifest applies the edit in one transaction, as it does
//     for retention and restores. Then the Catalog is updated.
package manifest
