package apply

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"varve/internal/base/plan"
	"varve/internal/client/accessplan"
	"varve/internal/client/clusterfile"
	"varve/internal/client/kafkaops"
	"varve/internal/config"
	"varve/metadata"
)

// Consequences returns for each step what follows from it beyond its details. It plans as the commands and forms do
// that make the same change, and returns what their checks refuse.
func (c *Cluster) Consequences(ctx context.Context, now *clusterfile.Cluster,
	steps []clusterfile.Step) (plans []plan.Plan, mistakes []clusterfile.Mistake) {
	ofACL, aclErr := c.planACLs(ctx, now, steps)

	var brokerSettings map[string]string // their step precedes those of topics
	for _, step := range steps {
		var p plan.Plan
		var err error
		switch step.Kind {
		case clusterfile.OfACL:
			p, err = ofACL[step.ACL], aclErr
			aclErr = nil // one mistake says it
		case clusterfile.OfMirror:
			p, err = c.PlanMirror(ctx, step.Name)
		default:
			p, err = c.planStep(ctx, now, step, brokerSettings)
			p.Changes = nil // they repeat the details
		}
		if step.Kind == clusterfile.OfBrokers {
			brokerSettings = step.Settings.Set
		}

		plans = append(plans, p)
		if err != nil {
			mistakes = append(mistakes, stepMistake(step, err))
		}
	}
	return plans, mistakes
}

func stepMistake(step clusterfile.Step, err error) clusterfile.Mistake {
	return clusterfile.Mistake{Line: step.Line,
		Text: fmt.Sprintf("%s %s: %s", step.Kind, step.Name, kafkaops.Reason(err))}
}

func (c *Cluster) planStep(ctx context.Context, now *clusterfile.Cluster, step clusterfile.Step,
	brokerSettings map[string]string) (plan.Plan, error) {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()

	deletes := step.Action == clusterfile.Delete
	switch {
	case step.Kind == clusterfile.OfBrokers:
		return kafkaops.PlanBrokerConfigs(ctx, c.Client, step.Settings.Set, step.Settings.Unset)
	case step.Kind == clusterfile.OfQuota:
		return accessplan.Quotas(step.Entity, now.Quotas[step.Entity], step.Settings.Set, step.Settings.Unset)
	case step.Kind == clusterfile.OfUser && deletes:
		return accessplan.DeleteUser(step.Name, now.Users[step.Name])
	case step.Kind == clusterfile.OfUser:
		return accessplan.SetPassword(step.Name, now.Users[step.Name])
	case step.Kind == clusterfile.OfSchema && deletes:
		return PlanSchemaDeletion(step.Name, c.schemas[step.Name].deleted, false), nil
	case step.Kind == clusterfile.OfTopic && deletes:
		return kafkaops.PlanTopicDeletion(ctx, c.Client, step.Name)
	case step.Kind == clusterfile.OfTopic && step.Action == clusterfile.Change && !step.Settings.IsEmpty():
		edit := withNewDefaults(step.Settings, now.Topics[step.Name].Settings, brokerSettings)
		return kafkaops.PlanTopicConfigs(ctx, c.Client, step.Name, edit.Set, edit.Unset)
	}
	return plan.Plan{}, nil
}

// withNewDefaults returns the edit of a topic that has the same effect now as edit has after the brokers' settings are
// set. Each of the two may be harmless alone, such as a shorter default retention and unsetting a topic's own.
func withNewDefaults(edit clusterfile.Settings, own, brokerSettings map[string]string) clusterfile.Settings {
	result := clusterfile.Settings{Set: map[string]string{}, Unset: slices.Clone(edit.Unset)}
	for _, def := range config.TopicDefs() {
		value, changes := brokerSettings[def.TopicOf]
		_, isOwn := own[def.Name]
		if changes && (!isOwn || slices.Contains(edit.Unset, def.Name)) {
			result.Set[def.Name] = value
			result.Unset = slices.DeleteFunc(result.Unset, func(name string) bool { return name == def.Name })
		}
	}
	maps.Copy(result.Set, edit.Set)
	return result
}

// planACLs plans the steps about ACLs together, since one may make up for another. The file's parser has checked them.
func (c *Cluster) planACLs(ctx context.Context, now *clusterfile.Cluster,
	steps []clusterfile.Step) (map[metadata.ACL]plan.Plan, error) {
	var created, deleted []metadata.ACL
	for _, step := range steps {
		switch {
		case step.Kind != clusterfile.OfACL:
		case step.Action == clusterfile.Delete:
			deleted = append(deleted, step.ACL)
		default:
			created = append(created, step.ACL)
		}
	}
	if len(created)+len(deleted) == 0 {
		return nil, nil
	}

	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	open, err := accessplan.ReadOpen(ctx, c.Client)
	if err != nil {
		return nil, err
	}
	acls := accessplan.ACLs{All: slices.Collect(maps.Keys(now.ACLs)), Open: open, Caller: "User:" + now.Caller}

	plans := acls.Change(created, deleted)
	ofACL := map[metadata.ACL]plan.Plan{}
	for i, a := range created {
		ofACL[a] = plan.Plan{Removals: plans[i].Removals} // its changes repeat the details
	}
	for i, a := range deleted {
		ofACL[a] = plans[len(created)+i]
	}
	return ofACL, nil
}
