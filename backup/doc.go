// Package backup keeps copies of the metadata database in the bucket, and makes a new database from
// one. With them the bucket is enough to bring a cluster back: its objects are the history of all
// topics, and the newest copy, a checkpoint, says what they are.
//
// One broker, the controller, writes a checkpoint every minute. It is the state of the database at
// one moment. What has not changed since the last one is not written again
// (docs/internals/format/checkpoint.md). Older checkpoints are thinned out, and journals keep their groups'
// offsets for a week. If the operator wants it, the controller also tries a restore now and then.
package backup
