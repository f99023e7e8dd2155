//go:build e2e

package security

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/audit"
	"varve/internal/test/testcluster"
)

// auditLog returns the file of a broker's audit log.
func (f *fortress) auditLog(id int) string {
	return filepath.Join(filepath.Dir(f.certs), fmt.Sprintf("audit-%d.log", id))
}

// audited are events of TestSafeCluster that the audit log must have: who did what, with which
// outcome.
var audited = []string{
	"User:admin CreateTopics CREATE TOPIC orders.eu ALLOWED NONE",
	"User:admin AlterUserSCRAMCredentials ALTER USER alice ALLOWED NONE",
	"User:admin CreateACLs ALTER TOPIC orders. ALLOWED NONE",
	"User:alice CreateDelegationToken CREATE_TOKENS USER User:alice ALLOWED NONE",
	"User:alice Metadata DESCRIBE TOPIC salaries DENIED TOPIC_AUTHORIZATION_FAILED",
	"User:alice DescribeACLs DESCRIBE CLUSTER kafka-cluster DENIED CLUSTER_AUTHORIZATION_FAILED",
	"User:ANONYMOUS SASLAuthenticate USER alice DENIED SASL_AUTHENTICATION_FAILED",
}

// checkAudit finds what the story did in the brokers' files, and the same in the topic.
func (f *fortress) checkAudit(ctx context.Context) {
	f.t.Helper()
	short, cancel := context.WithTimeout(ctx, time.Second) // the client tries again and again
	defer cancel()
	if err := f.client("alice", wrongPassword).Ping(short); err == nil {
		f.t.Error("alice logs in with a wrong password")
	}
	testcluster.Eventually(f.t, 10*time.Second, func() error {
		var all string
		for id := 1; id <= 3; id++ {
			text, err := os.ReadFile(f.auditLog(id))
			if err != nil {
				return err
			}
			all += string(text)
		}
		return f.findAudited(all)
	})

	reader := f.client("admin", adminPassword, kgo.ConsumeTopics("audit"),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	var all strings.Builder
	for {
		fetches := reader.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			f.t.Fatalf("the topic has\n%s: %v, %v", &all, err, f.findAudited(all.String()))
		}
		fetches.EachRecord(func(r *kgo.Record) { fmt.Fprintf(&all, "%s\n", r.Value) })
		if f.findAudited(all.String()) == nil {
			return
		}
	}
}

// findAudited returns an error if lines lack an event, or have a secret.
func (f *fortress) findAudited(text string) error {
	for _, secret := range f.secrets {
		if strings.Contains(text, secret) {
			f.t.Fatalf("the audit log has the secret %q:\n%s", secret, text)
		}
	}
	var found strings.Builder
	for line := range strings.Lines(text) {
		var e audit.Event
		if err := json.Unmarshal([]byte(line), &e); err != nil {
			return fmt.Errorf("%q: %w", line, err)
		}
		words := strings.Fields(strings.Join([]string{e.Principal, e.API, e.Operation, e.ResourceType, e.Resource,
			string(e.Decision), e.ErrorCode}, " "))
		fmt.Fprintln(&found, strings.Join(words, " "))
	}
	for _, event := range audited {
		if !strings.Contains(found.String(), event+"\n") {
			return fmt.Errorf("no %q in\n%s", event, &found)
		}
	}
	return nil
}
