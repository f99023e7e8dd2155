package server

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestCertificatesByConfiguration: kafka-configs names the files of one listener of one broker. The
// old settings stay when the listener cannot use the new ones, and other settings ask no listener.
func TestCertificatesByConfiguration(t *testing.T) {
	c := startCluster(t, nil)
	const location = "listener.name.safe.ssl.keystore.location"
	checked := 0
	_, addr := startServer(t, Config{Image: c.image.Load, Refresh: c.refresh, Store: c.store,
		CheckCertificates: func(own map[string]string) error {
			checked++
			if own[location] == "bad.pem" {
				return errors.New("bad.pem has another owner")
			}
			return nil
		}})
	p := dial(t, addr)

	for _, change := range []struct {
		broker, name, value string
		want                error
		checks              int
	}{
		{"1", location, "good.pem", nil, 1},
		{"1", location, "bad.pem", kerr.InvalidRequest, 1},
		{"1", "ssl.keystore.location", "good.pem", kerr.InvalidRequest, 0},
		{"", location, "good.pem", kerr.InvalidRequest, 0},
		{"1", "listener.name.safe.ssl.keystore.key", "secret", kerr.InvalidRequest, 0},
		{"1", "log.retention.ms", "1000", nil, 0},
	} {
		checked = 0
		req := kmsg.NewPtrIncrementalAlterConfigsRequest()
		resource := kmsg.NewIncrementalAlterConfigsRequestResource()
		resource.ResourceType = kmsg.ConfigResourceTypeBroker
		resource.ResourceName = change.broker
		resource.Configs = []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: change.name,
			Value: &change.value}}
		req.Resources = append(req.Resources, resource)
		result := ask[*kmsg.IncrementalAlterConfigsResponse](p, req, 1).Resources[0]
		checkCode(t, change.name+"="+change.value, result.ErrorCode, change.want, result.ErrorMessage)
		if checked != change.checks {
			t.Errorf("%s=%s: %d checks, want %d", change.name, change.value, checked, change.checks)
		}
	}
	if now := c.image.Load().BrokerConfigs[1][location]; now != "good.pem" {
		t.Errorf("the listener has %q", now)
	}
}
