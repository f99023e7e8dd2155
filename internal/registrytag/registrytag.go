// Package registrytag carries the URL of a broker's schema registry in a tagged field of DescribeCluster. Kafka and
// earlier releases ignore the field.
package registrytag

import (
	"cmp"
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// tag is empty in a request, and has the URL in its response.
const tag = 0x76617252

// ErrNotServed means that no broker has a port for the registry.
var ErrNotServed = errors.New("no broker serves the schema registry: set varve.registry.listen")

// Ask returns the registry's URL at one of the brokers that serve it. It needs no permission.
func Ask(ctx context.Context, client *kgo.Client) (string, error) {
	url, brokers, err := ask(ctx, client)
	if url != "" || err != nil {
		return url, err
	}
	var failed error
	for _, b := range brokers {
		if url, _, err = ask(ctx, client.Broker(int(b.NodeID))); url != "" {
			return url, nil
		}
		failed = cmp.Or(failed, err)
	}
	return "", cmp.Or(failed, ErrNotServed)
}

func ask(ctx context.Context, broker kmsg.Requestor) (string, []kmsg.DescribeClusterResponseBroker, error) {
	req := kmsg.NewPtrDescribeClusterRequest()
	req.UnknownTags.Set(tag, nil)
	resp, err := req.RequestWith(ctx, broker)
	if err != nil {
		return "", nil, err
	}
	url, _ := valueOf(&resp.UnknownTags)
	return url, resp.Brokers, kerr.ErrorForCode(resp.ErrorCode)
}

// Asked reports whether req asks for the URL.
func Asked(req *kmsg.DescribeClusterRequest) bool {
	_, found := valueOf(&req.UnknownTags)
	return found
}

// Respond adds url to resp. Empty means that this broker has none.
func Respond(resp *kmsg.DescribeClusterResponse, url string) { resp.UnknownTags.Set(tag, []byte(url)) }

func valueOf(tags *kmsg.Tags) (text string, found bool) {
	tags.Each(func(key uint32, value []byte) {
		if key == tag {
			text, found = string(value), true
		}
	})
	return text, found
}
