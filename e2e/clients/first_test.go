//go:build e2e

package clients

import (
	"flag"
	"fmt"
	"strings"
	"testing"
	"time"

	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
)

var rounds = flag.Int("rounds", 10, "how often TestFirstSteps takes the first steps of each library, each time with "+
	"new topics")

// TestFirstSteps takes the first steps of the libraries' READMEs again and again, each time with a
// new topic: made by request or by its first producer, written to, read and asked for its offsets
// at once. The libraries have their defaults, and some of them do not retry: nothing may fail.
func TestFirstSteps(t *testing.T) {
	testenv.All(t)
	for name, bootstrap := range map[string]func(t *testing.T) string{
		"one broker":    func(t *testing.T) string { return start(t).Addr },
		"three brokers": func(t *testing.T) string { return testcluster.StartCluster(t, t.TempDir(), 3).Bootstrap() },
	} {
		t.Run(name, func(t *testing.T) {
			addr := bootstrap(t)
			for _, client := range []string{"kafka-go", "sarama", "confluent-kafka", "kafka-python", "kafkajs"} {
				t.Run(client, func(t *testing.T) {
					limit := time.Minute + time.Duration(*rounds)*3*time.Second
					out := toolWithin(t, limit, "", clientScript(t), "first", client, addr, fmt.Sprint(*rounds))
					t.Log(strings.TrimSpace(out))
				})
			}
		})
	}
}
