// Package reader serves records from live segments: it fetches chunks ahead, checks them and caches them.
//
// Chunks have 4 MiB. A partition whose chunk is not in memory waits for it, while the other partitions
// of the request are served.
//
//   - Admission: a consumer holds unread chunks up to its share of the memory. Its other partitions
//     wait until it has read those, so each byte is downloaded once however slow it is.
//   - Read-ahead: a consumer's window is its rate times three durations of a GET, within its share of
//     the memory, and crosses segment borders. Each chunk is one GET, up to 32 at a time per broker.
//   - Seeks: the first chunk comes in eight parallel ranges. It is checked whole, because the CRC of a
//     batch does not cover its offset.
//   - Hedging: a GET that takes twice the usual latency is sent again, and a slow body is resumed by a
//     new request. That adds at most a tenth to the requests.
//   - Memory: varve.tier.cache.memory.bytes covers unsent responses, which may pin about half of the
//     chunks. Further responses are copies, which get smaller the more there are. Fast and slow
//     consumers queue for memory separately.
package reader
