// Package shares stores the progress of share groups, one row per group and partition
// (docs/internals/format/share-state.md). Every transaction locks its rows in key order before it changes any.
package shares
