// Package repair replaces damaged segments: local ones from the bucket or other replicas, and those in the bucket
// from replicas. In a clone it also follows the merges of the source.
package repair
