// Package tier has what the jobs of one broker share: settings, metrics, what is known of each
// partition in the bucket, and the runner of jobs on led partitions (LeaderJob).
// The packages of the jobs import it, and never each other.
package tier
