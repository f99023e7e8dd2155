package takeover

import (
	"testing"

	"varve/internal/base/jobs"
	"varve/metadata"
)

func TestOnlyALostBrokerWakesTheJob(t *testing.T) {
	t.Parallel()
	wake := jobs.NewSignal()
	observe := WakeOnLoss(wake)
	for i, isFenced := range []bool{false, false, true} {
		observe(&metadata.Image{Brokers: map[metadata.BrokerID]*metadata.Broker{1: {ID: 1, Fenced: isFenced}}})
		if isWoken := len(wake) > 0; isWoken != isFenced {
			t.Errorf("after image %d, the job is woken: %t", i, isWoken)
		}
	}
}
