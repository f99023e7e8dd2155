package server

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/config"
	"varve/internal/protocol/kafkaerr"
	"varve/metadata"
)

var _ = register(api{key: kmsg.IncrementalAlterConfigs, asks: true, min: 0, max: 1, current: true,
	needs:  rights{{toAlterConfigs, onCluster}, {toAlterConfigs, onTopic}, {toAlterConfigs, onGroup}},
	handle: handleIncrementalAlterConfigs})

func handleIncrementalAlterConfigs(ctx context.Context, s *Server, r *request) reply {
	req := r.Request.(*kmsg.IncrementalAlterConfigsRequest)
	names := make([]resourceName, len(req.Resources))
	for i, res := range req.Resources {
		names[i] = resourceName{res.ResourceType, res.ResourceName}
	}

	outcomes := s.alterEach(ctx, r, names, req.ValidateOnly, func(ctx context.Context, i int) error {
		if names[i].kind == kmsg.ConfigResourceTypeBrokerLogger {
			return s.editLoggers(names[i].name, req.Resources[i].Configs, req.ValidateOnly)
		}
		if names[i] == locksResource {
			return s.editLock(ctx, r, req.Resources[i].Configs, req.ValidateOnly)
		}

		err := s.editConfigs(ctx, names[i], req.Resources[i].Configs, req.ValidateOnly)
		// Another broker has changed the same list meanwhile.
		for errors.Is(err, kerr.InvalidUpdateVersion) && ctx.Err() == nil && s.refresh(ctx) {
			err = s.editConfigs(ctx, names[i], req.Resources[i].Configs, req.ValidateOnly)
		}
		return err
	})

	resp := kmsg.NewPtrIncrementalAlterConfigsResponse()
	for _, o := range outcomes {
		resp.Resources = append(resp.Resources, kmsg.IncrementalAlterConfigsResponseResource(o))
	}
	return answer(resp)
}

// editConfigs applies the operations to one resource: all of them or none.
func (s *Server) editConfigs(ctx context.Context, name resourceName,
	ops []kmsg.IncrementalAlterConfigsRequestResourceConfig, validateOnly bool) error {
	res, current, err := s.alterable(name)
	if err != nil {
		return err
	}

	if err := checkEditedOnce(ops); err != nil {
		return err
	}

	// The new settings are checked as a whole, because some of them depend on each other. The
	// image itself must not change.
	next := maps.Clone(current)
	if next == nil {
		next = map[string]string{}
	}

	edits := make([]metadata.ConfigEdit, 0, len(ops))
	for _, op := range ops {
		edit, err := s.editOf(res, current, op)
		if err != nil {
			return err
		}

		edits = append(edits, edit)
		if edit.Value == nil {
			delete(next, op.Name)
		} else {
			next[op.Name] = *edit.Value
		}
	}

	return s.commitConfigs(ctx, configChange{res: res, current: current, next: next, edits: edits}, validateOnly)
}

// checkEditedOnce returns an error if two operations are about the same setting.
func checkEditedOnce(ops []kmsg.IncrementalAlterConfigsRequestResourceConfig) error {
	edited := make(map[string]bool, len(ops))
	for _, op := range ops {
		if edited[op.Name] {
			return kafkaerr.New(kerr.InvalidRequest, "Error due to duplicate config keys")
		}
		edited[op.Name] = true
	}
	return nil
}

// editOf returns the change that an operation asks for. A list that was made from the present one
// is stored only if that is still the same then (ConfigEdit.Stands).
func (s *Server) editOf(res metadata.ConfigResource, current map[string]string,
	op kmsg.IncrementalAlterConfigsRequestResourceConfig) (metadata.ConfigEdit, error) {
	edit := metadata.ConfigEdit{Name: op.Name}
	if op.Op == kmsg.IncrementalAlterConfigOpDelete {
		return edit, nil
	}

	value, err := s.newValue(res, current, op)
	if err != nil {
		return edit, err
	}

	edit.Value = &value
	edit.Stands = op.Op != kmsg.IncrementalAlterConfigOpSet
	if was, set := current[op.Name]; set {
		edit.Was = &was
	}
	return edit, nil
}

// newValue returns what SET, APPEND or SUBTRACT makes of a setting.
func (s *Server) newValue(res metadata.ConfigResource, current map[string]string,
	op kmsg.IncrementalAlterConfigsRequestResourceConfig) (string, error) {
	switch op.Op {
	case kmsg.IncrementalAlterConfigOpSet, kmsg.IncrementalAlterConfigOpAppend, kmsg.IncrementalAlterConfigOpSubtract:
	default:
		return "", kafkaerr.New(kerr.InvalidRequest, "Unknown operation %d on configuration %s", op.Op, op.Name)
	}

	if op.Value == nil {
		return "", kafkaerr.New(kerr.InvalidRequest, "Null value not supported for : %s", op.Name)
	}

	given := cleanValue(res, op.Name, *op.Value)
	if op.Op == kmsg.IncrementalAlterConfigOpSet {
		return given, nil
	}

	if len(given) > maxConfigValue {
		return "", errTooLongValue(op.Name)
	}

	// Only a list has items to add or to take away. An unknown setting is refused later, when
	// all are checked.
	if d, known := definitionOf(res, op.Name); known && d.Type != config.List {
		return "", kafkaerr.New(kerr.InvalidConfig, "Can't %s to key %s because its type is not LIST.",
			strings.ToUpper(op.Op.String()), op.Name)
	}
	return changeList(s.effective(res, current, op.Name), given, op.Op), nil
}

// changeList appends items to a list, but for those that it has, or takes them away.
func changeList(list, items string, op kmsg.IncrementalAlterConfigOp) string {
	now := splitList(list)
	change := splitList(items)
	if op == kmsg.IncrementalAlterConfigOpSubtract {
		now = slices.DeleteFunc(now, func(v string) bool { return slices.Contains(change, v) })
		return strings.Join(now, ",")
	}

	for _, v := range change {
		if !slices.Contains(now, v) {
			now = append(now, v)
		}
	}
	return strings.Join(now, ",")
}

// splitList splits a list value, without the empty items.
func splitList(v string) []string {
	return slices.DeleteFunc(strings.Split(v, ","), func(s string) bool { return s == "" })
}

// effective returns the value of a setting that a list operation begins with.
func (s *Server) effective(res metadata.ConfigResource, current map[string]string, name string) string {
	b := s.cfg.Broker()

	// A topic that has no list of its own begins with that of the broker.
	if _, known := config.TopicDef(name); known && res.Topic != "" {
		return b.TopicValue(current, name)
	}

	if v, set := current[name]; set {
		return v
	}

	if _, known := config.BrokerDef(name); known && res.Topic == "" {
		v, _ := b.Value(name)
		return v
	}
	return ""
}
