// Package userlock says how locked principals are stored, and how clients name them.
//
// A lock is a setting of a broker id that no broker has, like the feature level. So it needs no
// migration, released brokers ignore it and keep it through backups and failovers, and no tool that
// replaces the cluster's settings can remove it by accident.
package userlock

import "varve/metadata"

const (
	// StoreID is the broker id that has one setting for each locked principal, named after it.
	StoreID metadata.BrokerID = -3
	// Resource names the BROKER resource with those settings in DescribeConfigs and
	// IncrementalAlterConfigs. Brokers that know no locks refuse it with INVALID_REQUEST.
	Resource = "varve.locked.principals"
	// Value is the value of each of those settings.
	Value = "locked"
)

// Locked returns true if a principal, such as User:alice, is locked.
func Locked(im *metadata.Image, principal string) bool {
	return im.BrokerConfigs[StoreID][principal] != ""
}
