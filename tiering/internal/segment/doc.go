// Package segment is the format of a segment in the bucket (docs/internals/format/segment-object.md): it builds,
// reads and checks its two objects.
package segment
