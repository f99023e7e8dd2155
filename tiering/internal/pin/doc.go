// Package pin keeps the live segments of small compacted partitions in the disk cache of every replica.
//
// Below the compacted offset only the bucket's objects count. Clients such as Kafka Connect read their topics from the
// start whenever they start, and must not need the bucket for that. The files are named after objects, which never
// change, so they cannot disagree with the bucket: at worst one is missing.
package pin
