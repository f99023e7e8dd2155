// Package urltag carries the URLs of a broker's other ports in tagged fields of DescribeCluster. Kafka and
// earlier releases ignore the fields.
package urltag

import (
	"cmp"
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A Tag is empty in a request, and has the URL in its response.
type Tag uint32

// The tags of the schema registry and of the HTTP port.
const (
	Registry Tag = 0x76617252
	HTTP     Tag = 0x76617257
)

// ErrNotServed means that no broker names the port.
var ErrNotServed = errors.New("no broker names the URL")

// Ask returns the URL at one of the brokers that serve it. It needs no permission.
func (t Tag) Ask(ctx context.Context, client *kgo.Client) (string, error) {
	url, brokers, err := t.ask(ctx, client)
	if url != "" || err != nil {
		return url, err
	}
	var failed error
	for _, b := range brokers {
		if url, _, err = t.ask(ctx, client.Broker(int(b.NodeID))); url != "" {
			return url, nil
		}
		failed = cmp.Or(failed, err)
	}
	return "", cmp.Or(failed, ErrNotServed)
}

func (t Tag) ask(ctx context.Context, broker kmsg.Requestor) (string, []kmsg.DescribeClusterResponseBroker, error) {
	req := kmsg.NewPtrDescribeClusterRequest()
	req.UnknownTags.Set(uint32(t), nil)
	resp, err := req.RequestWith(ctx, broker)
	if err != nil {
		return "", nil, err
	}
	url, _ := t.valueOf(&resp.UnknownTags)
	return url, resp.Brokers, kerr.ErrorForCode(resp.ErrorCode)
}

// Asked reports whether req asks for the URL.
func (t Tag) Asked(req *kmsg.DescribeClusterRequest) bool {
	_, found := t.valueOf(&req.UnknownTags)
	return found
}

// Respond adds url to resp. Empty means that this broker has none.
func (t Tag) Respond(resp *kmsg.DescribeClusterResponse, url string) {
	resp.UnknownTags.Set(uint32(t), []byte(url))
}

func (t Tag) valueOf(tags *kmsg.Tags) (text string, found bool) {
	tags.Each(func(key uint32, value []byte) {
		if key == uint32(t) {
			text, found = string(value), true
		}
	})
	return text, found
}
