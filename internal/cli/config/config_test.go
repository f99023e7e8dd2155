package config

import (
	"strings"
	"testing"

	"varve/internal/config"
	"varve/internal/config/configfile"
	"varve/metadata"
)

// TestDynamicSettingsInForce: what kafka-configs has set goes before the file, unless a broker
// would ignore it.
func TestDynamicSettingsInForce(t *testing.T) {
	t.Parallel()
	set := map[string]string{"node.id": "3", "num.partitions": "2", "varve.undelete.ms": "5"}
	cfg, err := config.NewBroker(set)
	if err != nil {
		t.Fatal(err)
	}
	s := &configfile.Settings{Set: set,
		Source: map[string]string{"node.id": "f:1", "num.partitions": "f:2", "varve.undelete.ms": "f:3"}}
	im := &metadata.Image{BrokerConfigs: map[metadata.BrokerID]map[string]string{
		metadata.NoBroker: {"varve.undelete.ms": "6", "max.connections": "8", "log.cleaner.threads": "0"},
		3:                 {"max.connections": "9", "num.partitions": "4"},
		4:                 {"max.connections": "10"},
	}}
	var got []string
	for _, s := range SettingsInForce(cfg, s, im, false) {
		got = append(got, s.Name+"="+s.Value+" "+s.Source)
	}
	want := "max.connections=9 kafka-configs, for broker 3|node.id=3 f:1|num.partitions=2 f:2|" +
		"varve.undelete.ms=6 kafka-configs, for all brokers"
	if strings.Join(got, "|") != want {
		t.Errorf("%s", strings.Join(got, "|"))
	}
}
