package metadata

import "strconv"

// The first producer id since the last reconciliation is stored as the setting FirstProducerIDName of ProducerIDsID,
// which no broker has. featureLevelID says why it has no column.
const (
	ProducerIDsID       BrokerID = -9
	FirstProducerIDName          = "varve.first.producer.id"
)

// FirstProducerID returns the lowest producer id of which the database knows every epoch. Lower ones are from before
// it may have lost commits. The result is 0 if that has never happened.
func (im *Image) FirstProducerID() int64 {
	first, _ := strconv.ParseInt(im.BrokerConfigs[ProducerIDsID][FirstProducerIDName], 10, 64) // 0: none
	return first
}
