// Package cluster stores brokers and leadership: registration, sessions, the controller, elections,
// in-sync replicas, reassignments and the feature level.
package cluster
