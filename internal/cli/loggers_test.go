package cli_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// setLevel sets the level of a logger of broker 1.
func setLevel(t *testing.T, client *kgo.Client, logger, level string) {
	t.Helper()
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeBrokerLogger,
		ResourceName: "1", Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: logger, Value: &level}}}}
	if resp, err := req.RequestWith(t.Context(), client); err != nil || resp.Resources[0].ErrorCode != 0 {
		t.Fatalf("%+v: %v", resp, err)
	}
}

// TestARoomWritesAtItsOwnLevel: an operator silences a running broker but for the room of the
// cleaner, which then tells of its rounds.
func TestARoomWritesAtItsOwnLevel(t *testing.T) {
	t.Parallel()
	broker, addr, _ := startBroker(t, map[string]string{"log.cleaner.backoff.ms": "50"})
	client := newClient(t, addr, kgo.DefaultProduceTopic("prices"))
	setLevel(t, client, "root", "FATAL")
	setLevel(t, client, "replica", "DEBUG")

	settings := map[string]*string{"cleanup.policy": new("compact"), "segment.ms": new("1"),
		"min.cleanable.dirty.ratio": new("0")}
	if _, err := kadm.NewClient(client).CreateTopic(t.Context(), 1, 1, settings, "prices"); err != nil {
		t.Fatal(err)
	}
	eventually(t, func() error {
		if err := client.ProduceSync(t.Context(), kgo.KeyStringRecord("tea", "3")).FirstErr(); err != nil {
			return err
		}
		if said := broker.Said(); !strings.Contains(said, `"level":"DEBUG","msg":"compacted","topic":"prices"`) {
			return fmt.Errorf("the cleaner says nothing:\n%s", said)
		}
		return nil
	})
}
