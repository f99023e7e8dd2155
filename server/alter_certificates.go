package server

import (
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/config"
	"varve/internal/protocol/kafkaerr"
	"varve/metadata"
)

// checkCertificates checks whether a broker's listeners could use the certificates that new
// settings name. As in Kafka (DynamicBrokerConfig), such settings are changed for one listener of
// one broker at a time.
func (s *Server) checkCertificates(broker metadata.BrokerID, current, next map[string]string) error {
	var changed []string
	for _, name := range slices.Sorted(maps.Keys(next)) {
		d, known := config.BrokerDef(name)
		if old, set := current[name]; known && d.PerListener && (!set || old != next[name]) {
			changed = append(changed, name)
		}
	}

	// The prefix of a setting names its listener. Without one it would change the certificates
	// of all.
	ofAll := slices.DeleteFunc(slices.Clone(changed), func(name string) bool {
		return strings.HasPrefix(name, "listener.name.")
	})
	switch {
	case len(ofAll) > 0:
		return kafkaerr.New(kerr.InvalidRequest, "These security configs can be dynamically updated only per-listener "+
			"using the listener prefix: [%s]", strings.Join(ofAll, ", "))
	case len(changed) > 0 && broker == metadata.NoBroker:
		return kafkaerr.New(kerr.InvalidRequest, "Cannot update these configs at default cluster level: [%s]",
			strings.Join(changed, ", "))
	}

	// Without a dynamic setting, a listener goes back to a file that may be gone by now.
	for name := range current {
		d, known := config.BrokerDef(name)
		if _, stays := next[name]; !stays && known && d.PerListener {
			changed = append(changed, name)
		}
	}

	if len(changed) == 0 || s.cfg.CheckCertificates == nil {
		return nil
	}
	if err := s.cfg.CheckCertificates(next); err != nil {
		return kafkaerr.New(kerr.InvalidRequest, "%w", err)
	}
	return nil
}
