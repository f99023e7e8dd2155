package postgres_test

import (
	"maps"
	"testing"

	"varve/internal/test/testpg"
	"varve/metadata"
)

// TestQuotas: quotas come back as they were, whatever bytes names have, each for its own entity,
// and an image that nothing of this has changed for shares them with the one before.
func TestQuotas(t *testing.T) {
	t.Parallel()
	s := openURL(t, testpg.URL(t))
	first := load(t, s, nil)
	if first.Quotas == nil || len(first.Quotas.Limits) != 0 {
		t.Fatalf("a new cluster has %+v", first.Quotas)
	}

	everybody := metadata.QuotaPart{Default: true}
	odd := metadata.QuotaPart{Name: "\x00\xff"}
	entities := []metadata.QuotaEntity{{User: odd}, {ClientID: odd}, {IP: odd}, {User: everybody},
		{User: odd, ClientID: odd}, {User: odd, ClientID: everybody}, {User: everybody, ClientID: odd}}
	var changes []metadata.QuotaChange
	want := map[metadata.QuotaEntity]float64{}
	for i, entity := range entities {
		value := float64(i) + 0.25
		want[entity] = value
		changes = append(changes, metadata.QuotaChange{Entity: entity, Key: "producer_byte_rate", Value: &value})
	}
	alter := func(changes ...metadata.QuotaChange) {
		t.Helper()
		if err := s.AlterQuotas(t.Context(), changes); err != nil {
			t.Fatal(err)
		}
	}
	valuesOf := func(im *metadata.Image) map[metadata.QuotaEntity]float64 {
		values := map[metadata.QuotaEntity]float64{}
		for entity, limits := range im.Quotas.Limits {
			values[entity] = limits["producer_byte_rate"]
		}
		return values
	}

	alter(changes...)
	second := load(t, s, first)
	if got := valuesOf(second); !maps.Equal(got, want) {
		t.Errorf("quotas are %v, want %v", got, want)
	}
	topic(t, s, "flights")
	if third := load(t, s, second); third.Quotas != second.Quotas {
		t.Error("quotas were read again for a new topic")
	}

	larger := 1e300
	alter(metadata.QuotaChange{Entity: entities[0], Key: "producer_byte_rate"},
		metadata.QuotaChange{Entity: entities[1], Key: "producer_byte_rate", Value: &larger})
	delete(want, entities[0])
	want[entities[1]] = larger
	if got := valuesOf(load(t, s, second)); !maps.Equal(got, want) {
		t.Errorf("quotas are %v, want %v", got, want)
	}
}
