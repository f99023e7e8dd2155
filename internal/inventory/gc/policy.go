package gc

import "varve/internal/inventory"

// A policy says when and how the garbage of one kind is deleted.
type policy struct {
	grace bool // it stays for Collector.Grace after Garbage.Since

	// A pending restore holds all of it, or what was written before the restore.
	restoreHoldsAll, restoreHoldsOlder bool

	// versionsPrefix is where its noncurrent versions are deleted too. Empty: they are left to lifecycle rules,
	// since operators rely on them to undo a deletion.
	versionsPrefix string
}

var policies = map[inventory.Name]policy{
	// These have rows. The query that returns them applies the grace period and a pending restore, by Postgres's
	// clock and atomically with whatever could revive them.
	inventory.Segments: {},
	inventory.Tables:   {},

	inventory.Backups: {restoreHoldsOlder: true},
	// Their versions would double the size of the bucket.
	inventory.Tails: {grace: true, restoreHoldsAll: true, versionsPrefix: "tail/"},
}
