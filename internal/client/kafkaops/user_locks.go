package kafkaops

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/auth/userlock"
)

// lockTimeout keeps a silent broker from delaying a lock on the others for long.
const lockTimeout = 10 * time.Second

var (
	errNoLocks    = errors.New("the broker's release knows no locks: upgrade it")
	errLockFenced = errors.New("it is down or cut off from Postgres, and follows when it is back")
)

// SetLock locks or unlocks a principal. It returns nil only if every registered broker has confirmed
// that. If one refuses, as it does for its own principal, nothing changes. If some cannot confirm,
// the others still make the change, and the error names what remains.
func SetLock(ctx context.Context, client *kgo.Client, principal string, lock bool) error {
	describe := kmsg.NewPtrDescribeClusterRequest()
	describe.IncludeFencedBrokers = true
	cluster, err := describe.RequestWith(ctx, client)
	if err == nil {
		err = aclError(cluster.ErrorCode, cluster.ErrorMessage)
	}
	if err != nil {
		return err
	}
	return setLockOn(cluster.Brokers, func(id int32, validateOnly bool) error {
		return sendLock(ctx, client.Broker(int(id)), principal, lock, validateOnly)
	})
}

// setLockOn has all brokers validate a change, and then make it.
func setLockOn(brokers []kmsg.DescribeClusterResponseBroker, send func(id int32, validateOnly bool) error) error {
	failures := make([]error, len(brokers))
	sendAll := func(validateOnly bool) {
		var all sync.WaitGroup
		for i, b := range brokers {
			if b.IsFenced {
				failures[i] = errLockFenced
			}
			if failures[i] == nil {
				all.Go(func() { failures[i] = send(b.NodeID, validateOnly) })
			}
		}
		all.Wait()
	}

	sendAll(true)
	for _, err := range failures {
		if errors.Is(err, kerr.PolicyViolation) || errors.Is(err, kerr.ClusterAuthorizationFailed) {
			return err
		}
	}
	sendAll(false)

	var remaining []string
	for i, err := range failures {
		if err != nil {
			remaining = append(remaining, fmt.Sprintf("broker %d: %s", brokers[i].NodeID, Reason(err)))
		}
	}
	if len(remaining) == 0 && len(brokers) > 0 {
		return nil
	}
	return fmt.Errorf("only %d of %d brokers have confirmed the change, and the others may treat the user as "+
		"before (%s): run the command again when that is fixed", len(brokers)-len(remaining), len(brokers),
		strings.Join(remaining, "; "))
}

func sendLock(ctx context.Context, broker kmsg.Requestor, principal string, lock, validateOnly bool) error {
	ctx, cancel := context.WithTimeout(ctx, lockTimeout)
	defer cancel()
	edit := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: principal, Op: kmsg.IncrementalAlterConfigOpDelete}
	if lock {
		edit.Op, edit.Value = kmsg.IncrementalAlterConfigOpSet, new(userlock.Value)
	}
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.ValidateOnly = validateOnly
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeBroker,
		ResourceName: userlock.Resource, Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{edit}}}
	resp, err := req.RequestWith(ctx, broker)
	if err != nil {
		return err
	}
	if len(resp.Resources) != 1 || resp.Resources[0].ErrorCode == kerr.InvalidRequest.Code {
		return errNoLocks
	}
	return aclError(resp.Resources[0].ErrorCode, resp.Resources[0].ErrorMessage)
}

// LockedPrincipals returns the principals that are locked, in order.
func LockedPrincipals(ctx context.Context, client *kgo.Client) ([]string, error) {
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeBroker,
		ResourceName: userlock.Resource}}
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return nil, err
	}
	if len(resp.Resources) != 1 || resp.Resources[0].ErrorCode == kerr.InvalidRequest.Code {
		return nil, errNoLocks
	}
	locked := []string{}
	for _, c := range resp.Resources[0].Configs {
		locked = append(locked, c.Name)
	}
	return locked, aclError(resp.Resources[0].ErrorCode, resp.Resources[0].ErrorMessage)
}
