package metadata

import (
	"fmt"
	"strings"
	"testing"

	"varve/internal/config/feature"
)

func TestCheckLevel(t *testing.T) {
	t.Parallel()
	current := &Broker{Endpoints: []Endpoint{{}}, MaxFeatureLevel: feature.Newest}
	for name, c := range map[string]struct {
		stored    string
		other     *Broker
		all, live string // in the errors
	}{
		"raised":                     {"2", current, "<nil>", "<nil>"},
		"not raised":                 {"1", current, "varve cluster upgrade", "varve cluster upgrade"},
		"second release":             {"1", &Broker{Endpoints: []Endpoint{{}}}, "<nil>", "<nil>"},
		"first release":              {"2", &Broker{}, "broker 2", "broker 2"},
		"first release that is away": {"2", &Broker{Fenced: true}, "broker 2", "<nil>"},
	} {
		im := &Image{Brokers: map[BrokerID]*Broker{1: current, 2: c.other},
			BrokerConfigs: map[BrokerID]map[string]string{featureLevelID: {feature.Name: c.stored}}}
		all, live := im.CheckLevel(feature.Transactions), im.CheckLevelOfLive(feature.Transactions)
		if !strings.Contains(fmt.Sprint(all), c.all) || !strings.Contains(fmt.Sprint(live), c.live) {
			t.Errorf("%s: %v; of live brokers: %v", name, all, live)
		}
	}
}
