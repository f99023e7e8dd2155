package connect

import (
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/client/kafkaclient"
)

// ClientOptions reads a client.properties of Kafka's tools, and returns options for the same
// encryption and login. Other settings in the file are ignored.
func ClientOptions(path string) ([]kgo.Opt, error) {
	set, err := kafkaclient.ReadProperties(path)
	if err != nil {
		return nil, err
	}
	return kafkaclient.Options(set)
}
