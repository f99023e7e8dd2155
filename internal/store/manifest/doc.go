// Package manifest stores the list of remote segments: edits, retention, damage and pending
// deletions.
//
// Triggers keep sums over the segments in the table segment_total, whichever program changes them. A statement that
// needs a count or a size sums its rows: those with partition >= 0, or those by age, with partition = -1.
package manifest
