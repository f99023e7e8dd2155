// Package skipindex tells which offsets of a segment a search by key or time can skip.
//
// A skip index has the minimum and maximum timestamp of each chunk, and optionally a key filter: Golomb-coded sets of
// the keys' hashes. It has false positives, but no false negatives. docs/internals/format/segment-object.md is the
// format.
//
// It follows the bundle in the .idx object, and is found from the object's end. It is no section of the bundle,
// because released brokers refuse a whole bundle if any section is damaged.
//
// A filter can confirm a guessed key, so it counts as record data: it is never cached, and never enters Postgres.
package skipindex
