package server

import (
	"strings"
	"testing"

	"varve/internal/config"
	"varve/metadata"
)

func TestTablesNeedABucketAndTheFeatureLevel(t *testing.T) {
	t.Parallel()
	mixed := &metadata.Image{Brokers: map[metadata.BrokerID]*metadata.Broker{1: {}}}
	for bucket, want := range map[string]string{"": "needs a bucket", "file:///bucket": "level"} {
		b, err := config.NewBroker(map[string]string{"varve.bucket.url": bucket})
		if err != nil {
			t.Fatal(err)
		}
		err = checkTopicConfigs(mixed, b, map[string]string{config.TableEnable: "true"})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("bucket %q: %v", bucket, err)
		}
	}
}
