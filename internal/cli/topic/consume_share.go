package topic

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/admin/health"
	"varve/internal/cli/output"
	"varve/internal/client/kafkaops"
)

// shareFetchWait is short because brokers are asked in turn: an idle one delays the records of the others.
const shareFetchWait = 20 * time.Millisecond

var ackTypes = map[string]kgo.AckStatus{"accept": kgo.AckAccept, "release": kgo.AckRelease, "reject": kgo.AckReject}

// checkShareFlags refuses flags that a share group would ignore.
func (c *ConsumeOptions) checkShareFlags(cmd *cobra.Command) error {
	changed := cmd.Flags().Changed
	switch {
	case c.shareGroup == "" && (changed("ack") || changed("share-group")):
		return errors.New("name the share group with --share-group")
	case c.shareGroup == "":
		return nil
	case ackTypes[c.ack] == 0:
		return fmt.Errorf("--ack %s: take accept, release or reject", c.ack)
	case changed("offset"):
		return errors.New("--offset: a share group has its own position: set it with varve group seek --share")
	case changed("read-committed"):
		return errors.New("--read-committed: set the group's share.isolation.level with varve group alter-config")
	case changed("group") || changed("partitions") || changed("key"):
		return errors.New("--share-group takes the records that brokers choose: leave out --group, --partitions " +
			"and --key")
	}
	return nil
}

// checkGroupType refuses a group of the other type, which the client would try to join for ever.
func (c *ConsumeOptions) checkGroupType(ctx context.Context, admin *kadm.Client) error {
	g := &kafkaops.Group{Name: cmp.Or(c.shareGroup, c.group)}
	switch kafkaops.DescribeGroups(ctx, admin, g); {
	case g.Err != nil || g.IsShare == (c.shareGroup != ""):
		return nil // joining creates the group, or says what is wrong
	case g.IsShare:
		return fmt.Errorf("%q is a share group: give it with --share-group", g.Name)
	}
	return fmt.Errorf("%q is a consumer group: give it with --group, or choose another name", g.Name)
}

// runShared is Run for a member of a share group.
func (c *ConsumeOptions) runShared(ctx context.Context, names []string) (err error) {
	// A record that is fetched uses up a delivery even if it is not printed. So nothing is fetched
	// ahead, and with --num only one record at a time.
	var ackErr atomic.Pointer[error]
	options := append(c.subscription(names), kgo.ShareGroup(c.shareGroup), kgo.ShareMaxRecordsStrict(),
		kgo.MetadataMinAge(lookTime), kgo.MetadataMaxAge(lookTime), kgo.FetchMaxWait(shareFetchWait),
		kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) {
			if err := results.Error(); err != nil {
				ackErr.CompareAndSwap(nil, &err)
			}
		}))
	if c.Num > 0 {
		options = append(options, kgo.ShareMaxRecords(1))
	}
	r := &Consumer{ConsumeOptions: c, left: c.Num, progress: output.NewProgress(c.Counts, c.Counts != nil,
		output.UnknownTotal, "records")}
	if r.Client, err = c.Open(ctx, options...); err != nil {
		return err
	}
	defer r.Client.Close() // releases the records that are not acknowledged

	err = r.Run(ctx)
	r.progress.Clear()
	ending, cancel := context.WithTimeout(context.WithoutCancel(ctx), health.StatusTimeout)
	defer cancel()
	if failure := r.Client.FlushAcks(ending); failure != nil {
		ackErr.CompareAndSwap(nil, &failure)
	}
	if failure := ackErr.Load(); failure != nil {
		return errors.Join(err, fmt.Errorf("some printed records were not acknowledged, and may be delivered "+
			"again: %s", kafkaops.Reason(*failure)))
	}
	return err
}
