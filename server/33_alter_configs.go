package server

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/protocol/kafkaerr"
	"varve/internal/replication/topicdefaults"
	"varve/metadata"
)

var _ = register(api{key: kmsg.AlterConfigs, asks: true, min: 0, max: 2, current: true,
	needs:  rights{{toAlterConfigs, onCluster}, {toAlterConfigs, onTopic}, {toAlterConfigs, onGroup}},
	handle: handleAlterConfigs})

func handleAlterConfigs(ctx context.Context, s *Server, r *request) reply {
	req := r.Request.(*kmsg.AlterConfigsRequest)
	names := make([]resourceName, len(req.Resources))
	for i, res := range req.Resources {
		names[i] = resourceName{res.ResourceType, res.ResourceName}
	}
	resp := kmsg.NewPtrAlterConfigsResponse()
	resp.Resources = s.alterEach(ctx, r, names, req.ValidateOnly, func(ctx context.Context, i int) error {
		return s.replaceConfigs(ctx, names[i], req.Resources[i].Configs, req.ValidateOnly)
	})
	return answer(resp)
}

// replaceConfigs sets exactly the given configuration on a resource: what is not given is removed. Only a
// topic's path and fallback stay: a client that knows nothing of them must not change how safe its records are.
func (s *Server) replaceConfigs(ctx context.Context, name resourceName,
	configs []kmsg.AlterConfigsRequestResourceConfig, validateOnly bool) error {
	res, current, err := s.alterable(name)
	if err != nil {
		return err
	}

	next := make(map[string]string, len(configs))
	edits := make([]metadata.ConfigEdit, 0, len(configs))
	for _, c := range configs {
		if c.Value == nil {
			return kafkaerr.New(kerr.InvalidRequest, "Null value not supported for : %s", c.Name)
		}
		if _, twice := next[c.Name]; twice {
			return kafkaerr.New(kerr.InvalidRequest, "Error due to duplicate config keys")
		}
		value := cleanValue(res, c.Name, *c.Value)
		next[c.Name] = value
		edits = append(edits, metadata.ConfigEdit{Name: c.Name, Value: &value})
	}

	change := configChange{res: res, current: current, next: next, edits: edits, replaceAll: true}
	for setting := range topicdefaults.Behind {
		value, isSet := current[setting]
		_, isGiven := next[setting]
		if isSet && !isGiven {
			change.set(setting, value)
		}
	}
	return s.commitConfigs(ctx, change, validateOnly)
}
