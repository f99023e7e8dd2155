// Package merge joins small segments in the bucket, and rewrites those that lack an index for searches.
package merge
