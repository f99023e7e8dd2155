// Package fetch is the fetch path: isolation bounds, long poll, hot and cold reads, ListOffsets and
// OffsetForLeaderEpoch.
//
// [Fetcher.Fetch] reads what is there. If that is less than min.bytes it waits in the purgatory
// until there is more, or an error or a diverging epoch to tell. Record bytes stay where they are:
// results hold slices of the log, which the caller releases.
//
// What lies below a log's local start is read by the [RemoteReader], which never blocks: a cold
// partition does not hold back what is ready. While the bucket fails, a fetch waits as it does for
// news, and asks it again.
//
// Erasures, compaction and mirrors leave batches without records. Every reader gets them as they are
// stored, unless its request has [Request.OmitEmpty].
//
// [Followers] are the sessions of other brokers' fetchers; see package replica.
package fetch
