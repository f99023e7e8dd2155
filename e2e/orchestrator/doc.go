// Package orchestrator treats broker processes with default settings as a careless orchestrator does.
// Seeded sequences stop, kill, wipe and scale them under a checked load, fill their disks, and stall the
// bucket or Postgres. The orchestrator runs no Varve command, and keeps a disk only after a non-zero exit
// status. Nothing acknowledged may be lost, and three or more brokers must end healthy.
//
//	make test-orchestrator FLAGS="-v -sequences 50"
//	make test-orchestrator FLAGS="-v -sequences 1 -seed 17"
//
// It needs root, to give each broker a small tmpfs.
package orchestrator
