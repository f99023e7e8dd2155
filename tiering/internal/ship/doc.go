// Package ship keeps the bucket seconds behind the logs: it ships the newest records as tail objects,
// measures what is not shipped yet, and deletes the objects again (docs/internals/design/0013-tail.md).
package ship
