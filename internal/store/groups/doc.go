// Package groups stores consumer groups and their offsets, fenced by the epoch of their coordinator
// shard.
package groups
