package health

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/textfmt"
	"varve/metadata"
)

// untilLayout has the milliseconds of a backup's key: --until with fewer would take the one before.
const untilLayout = "2006-01-02T15:04:05.000Z"

// DescribePending returns lines for people, which say how a restore is accepted or taken back.
func DescribePending(r *metadata.PendingRestore) string {
	until := func(t time.Time) string { return "--until " + t.UTC().Format(untilLayout) }
	text := fmt.Sprintf("the restore of %s is not accepted yet: nothing that the bucket had before it is deleted, "+
		"except by an erasure", textfmt.UTC(r.At))
	for i, at := range r.Previous {
		if i == 0 {
			text += "\n  to take it back, stop the brokers and restore into an empty database with " + until(at)
		} else {
			text += "\n  that state is of a restore that was not accepted either: the one before it is " + until(at)
		}
	}
	if len(r.Previous) > 0 && r.Previous[0].After(r.At) {
		text += "\n  the bucket has backups from the future, which a restore without --until takes until you accept"
	}
	return text + "\n  to keep it, run `varve restore accept`"
}

// askForPendingRestore returns the restore that waits to be accepted. It is nil if there is none, and
// if no broker tells: that needs DESCRIBE_CONFIGS on the cluster.
func askForPendingRestore(ctx context.Context, cl *kgo.Client) (pending *metadata.PendingRestore) {
	ctx, cancel := context.WithTimeout(ctx, levelTimeout)
	defer cancel()
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeBroker,
		ConfigNames: []string{metadata.PendingRestoreConfig}}}
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return nil
	}
	for _, r := range resp.Resources {
		for _, c := range r.Configs {
			if c.Name == metadata.PendingRestoreConfig && c.Value != nil &&
				json.Unmarshal([]byte(*c.Value), &pending) == nil {
				return pending
			}
		}
	}
	return nil
}
