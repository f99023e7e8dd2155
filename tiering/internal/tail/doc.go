// Package tail encodes, stores, lists and reads tail objects. Each has the newest records of all
// partitions that one broker leads, until segments have them (docs/internals/format/tail-object.md).
package tail
