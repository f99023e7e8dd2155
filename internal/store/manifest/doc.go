// Package manifest stores the list of remote segments: edits, retention, damage and pending
// deletions.
package manifest
