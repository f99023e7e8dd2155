package txnrow

import (
	"strconv"

	"varve/metadata"
)

// The first producer id since the last reconciliation is stored as the setting FirstProducerIDName of StoreID, which no
// broker has. A column would need a migration, and the released versions cannot restore a backup of a newer schema.
const (
	StoreID             metadata.BrokerID = -9
	FirstProducerIDName                   = "varve.first.producer.id"
)

// FirstProducerID returns the lowest producer id of which the database knows every epoch. Lower ones are from before
// it may have lost commits. The result is 0 if that has never happened.
func FirstProducerID(im *metadata.Image) int64 {
	first, _ := strconv.ParseInt(im.BrokerConfigs[StoreID][FirstProducerIDName], 10, 64) // 0: none
	return first
}
