package kafkaops

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// BrokerConfigs returns a broker's settings or, which kadm cannot, the levels of its loggers.
func BrokerConfigs(ctx context.Context, client kmsg.Requestor, kind kmsg.ConfigResourceType,
	broker int32) ([]kmsg.DescribeConfigsResponseResourceConfig, error) {
	return describeConfigs(ctx, client, kind, strconv.Itoa(int(broker)))
}

func describeConfigs(ctx context.Context, client kmsg.Requestor, kind kmsg.ConfigResourceType,
	name string) ([]kmsg.DescribeConfigsResponseResourceConfig, error) {
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kind, ResourceName: name}}
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return nil, err
	}
	if len(resp.Resources) == 0 {
		return nil, ErrNoResponse
	}
	r := resp.Resources[0]
	return r.Configs, responseError(r.ErrorCode, r.ErrorMessage)
}

// AlterBrokerConfigs sets all of values or none. A nil value is deleted. A negative broker stands
// for the cluster-wide defaults, which loggers do not have.
func AlterBrokerConfigs(ctx context.Context, client kmsg.Requestor, kind kmsg.ConfigResourceType, broker int32,
	values map[string]*string, validateOnly bool) error {
	name := ""
	if broker >= 0 {
		name = strconv.Itoa(int(broker))
	}
	return alterConfigs(ctx, client, kind, name, values, validateOnly)
}

func alterConfigs(ctx context.Context, client kmsg.Requestor, kind kmsg.ConfigResourceType, resourceName string,
	values map[string]*string, validateOnly bool) error {
	resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kind, ResourceName: resourceName}
	for name, value := range values {
		change := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: name, Value: value}
		if value == nil {
			change.Op = kmsg.IncrementalAlterConfigOpDelete
		}
		resource.Configs = append(resource.Configs, change)
	}

	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources, req.ValidateOnly = append(req.Resources, resource), validateOnly
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return err
	}
	if len(resp.Resources) == 0 {
		return ErrNoResponse
	}
	return responseError(resp.Resources[0].ErrorCode, resp.Resources[0].ErrorMessage)
}

// LiveBrokers returns the ids of the live brokers in order or, unless it is negative, only the one
// that is wanted. It fails if that one is not live.
func LiveBrokers(ctx context.Context, admin *kadm.Client, wanted int32) ([]int32, error) {
	brokers, err := admin.ListBrokers(ctx)
	ids := brokers.NodeIDs()
	if err != nil || wanted < 0 {
		return ids, err
	}
	if !slices.Contains(ids, wanted) {
		return nil, fmt.Errorf("broker %d is not live: take one of %v", wanted, ids)
	}
	return []int32{wanted}, nil
}

func responseError(code int16, message *string) error {
	if message == nil {
		return kerr.ErrorForCode(code)
	}
	return WithMessage(kerr.ErrorForCode(code), *message)
}
