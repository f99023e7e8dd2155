//go:build e2e

package security

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"varve/internal/test/testcluster"
)

// checkTokens has alice make a delegation token with Kafka's tool. A Go client and a Java client do
// with it what she may do, on all brokers. When she ends it, no broker lets anybody in by it.
func (f *fortress) checkTokens(ctx context.Context) {
	f.t.Helper()
	const tool = "org.apache.kafka.tools.DelegationTokenCommand"
	out, err := f.kafka("alice", alicePassword, "", tool, "--create", "--max-life-time-period", "-1",
		"--renewer-principal", "User:admin")
	lines := strings.Split(strings.TrimSpace(out), "\n")
	row := strings.Fields(lines[len(lines)-1]) // TOKENID HMAC OWNER REQUESTER RENEWERS …
	if err != nil || len(row) < 5 || row[2] != "User:alice" {
		f.t.Fatalf("a token for alice: %v\n%s", err, out)
	}
	id := row[0]
	hmac := row[1]
	f.secrets = append(f.secrets, hmac)

	holder := scram.Auth{User: id, Pass: hmac, IsToken: true}
	f.checkHolder(ctx, holder)
	byToken := login(id, hmac) + ` tokenauth="true"`
	if out, err := f.kafkaBy(byToken, "", "org.apache.kafka.tools.TopicCommand", "--list"); err != nil ||
		!strings.Contains(out, "orders.eu") || strings.Contains(out, "salaries") {
		f.t.Errorf("the holder of the token sees the topics %s: %v", out, err)
	}

	f.checkExpiry(ctx)
	if out, err := f.kafka("alice", alicePassword, "", tool, "--expire", "--expiry-time-period", "-1", "--hmac",
		hmac); err != nil {
		f.t.Fatalf("alice ends the token: %v\n%s", err, out)
	}
	f.checkGone(ctx, holder)
}

// logIn returns why a broker does not let in who has a token; nil: it does.
func (f *fortress) logIn(ctx context.Context, holder scram.Auth, broker int) error {
	client := f.clientBy(holder, kgo.SeedBrokers(f.Address(broker)), kgo.RetryTimeout(time.Second))
	defer client.Close()
	return client.Ping(ctx)
}

// checkHolder has the holder of a token log in on each broker, and write.
func (f *fortress) checkHolder(ctx context.Context, holder scram.Auth) {
	f.t.Helper()
	for broker := 1; broker <= 3; broker++ {
		testcluster.Eventually(f.t, time.Second, func() error { return f.logIn(ctx, holder, broker) })
	}
	writer := f.clientBy(holder, kgo.DefaultProduceTopic("orders.eu"))
	if err := writer.ProduceSync(ctx, kgo.StringRecord("by a token")).FirstErr(); err != nil {
		f.t.Errorf("the holder of the token writes: %v", err)
	}
}

// checkGone wants each broker to refuse a token within a second.
func (f *fortress) checkGone(ctx context.Context, holder scram.Auth) {
	f.t.Helper()
	for broker := 1; broker <= 3; broker++ {
		testcluster.Eventually(f.t, time.Second, func() error {
			if err := f.logIn(ctx, holder, broker); !errors.Is(err, kerr.SaslAuthenticationFailed) {
				return fmt.Errorf("broker %d lets in by a token that is gone: %w", broker, err)
			}
			return nil
		})
	}
}

// checkExpiry has admin make a token for a millisecond. The controller deletes it, and no other.
func (f *fortress) checkExpiry(ctx context.Context) {
	f.t.Helper()
	admin := f.client("admin", adminPassword)
	short := kmsg.NewPtrCreateDelegationTokenRequest()
	short.MaxLifetimeMillis = 1
	made, err := short.RequestWith(ctx, admin)
	if err != nil || made.ErrorCode != 0 {
		f.t.Fatalf("a short token: %+v, %v", made, err)
	}
	testcluster.Eventually(f.t, 10*time.Second, func() error {
		all, err := kmsg.NewPtrDescribeDelegationTokenRequest().RequestWith(ctx, admin)
		if err != nil || len(all.TokenDetails) != 1 || all.TokenDetails[0].TokenID == made.TokenID {
			return fmt.Errorf("there are the tokens %+v: %w", all, err)
		}
		return nil
	})
}
