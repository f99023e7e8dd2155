package compare

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Versions are the oldest and the newest version of an API that a broker serves.
type Versions struct{ Min, Max int16 }

// Advertised returns the versions that the broker at addr says it serves, by the key of the API.
func Advertised(ctx context.Context, addr string) (map[int16]Versions, error) {
	cl, err := kgo.NewClient(kgo.SeedBrokers(addr))
	if err != nil {
		return nil, err
	}
	defer cl.Close()

	// From version 3 on, a broker refuses the request without the name and version of the client.
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName = "varve"
	req.ClientSoftwareVersion = "1.0"
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return nil, err
	}

	all := map[int16]Versions{}
	for _, k := range resp.ApiKeys {
		all[k.ApiKey] = Versions{k.MinVersion, k.MaxVersion}
	}
	return all, nil
}
