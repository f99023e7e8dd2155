package apply

import (
	"cmp"
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/client/clusterfile"
	"varve/internal/client/kafkaops"
	"varve/metadata"
	"varve/security"
)

// Check has the brokers check the steps without taking them, and returns what they refuse.
// Kafka's protocol has no such check for users, ACLs and deletions. Consequences checks mirrors.
func (c *Cluster) Check(ctx context.Context, steps []clusterfile.Step,
	onlyPlan bool) (mistakes []clusterfile.Mistake) {
	for _, step := range steps {
		if step.Action == clusterfile.Delete || step.Kind == clusterfile.OfUser || step.Kind == clusterfile.OfACL ||
			step.Kind == clusterfile.OfMirror {
			continue
		}
		err := c.take(ctx, step, true)

		// Whoever only reviews a plan may lack the permission to carry it out.
		if err == nil || onlyPlan && lacksPermission(err) {
			continue
		}
		mistakes = append(mistakes, stepMistake(step, err))
	}
	return mistakes
}

// lacksPermission returns true if the brokers have refused a change because of who has asked for
// it.
func lacksPermission(err error) bool {
	return errors.Is(err, kerr.TopicAuthorizationFailed) || errors.Is(err, kerr.ClusterAuthorizationFailed)
}

// TakeNext takes the first step, or the first few, and returns an error or nil for each of these.
// ACLs go together in one request: a permission must not count without the denial that limits it.
func (c *Cluster) TakeNext(ctx context.Context, steps []clusterfile.Step) []error {
	var acls []metadata.ACL
	for _, step := range steps {
		if step.Kind != clusterfile.OfACL || step.Action != steps[0].Action {
			break
		}
		acls = append(acls, step.ACL)
	}
	if len(acls) == 0 {
		return []error{c.take(ctx, steps[0], false)}
	}

	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	if steps[0].Action == clusterfile.Delete {
		return kafkaops.WithdrawACLs(ctx, c.Client, acls)
	}
	return kafkaops.SendACLs(ctx, c.Client, acls)
}

// take takes a step that is not about an ACL. With dry, the brokers only check it: that is for the
// steps that Check chooses.
func (c *Cluster) take(ctx context.Context, step clusterfile.Step, dry bool) error {
	if step.Kind == clusterfile.OfMirror { // it may create many topics
		return c.ChangeMirror(ctx, step.Name)
	}
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()

	switch {
	case step.Kind == clusterfile.OfBrokers:
		return c.alterSettings(ctx, step, dry)
	case step.Kind == clusterfile.OfSchema && dry:
		return nil // PlanSchemas has checked it
	case step.Kind == clusterfile.OfSchema:
		return c.changeSchema(ctx, step)
	case step.Kind == clusterfile.OfQuota:
		return kafkaops.AlterQuotas(ctx, c.admin(), step.Entity, step.Settings.Set, step.Settings.Unset, dry)
	case step.Kind == clusterfile.OfUser && step.Action == clusterfile.Delete:
		return kafkaops.DeleteUser(ctx, kafkaops.Users{Admin: c.admin()}, step.Name)
	case step.Kind == clusterfile.OfUser:
		return kafkaops.Users{Admin: c.admin()}.SetPassword(ctx, step.Name, c.Passwords[step.Name],
			security.MinIterations)

	// The other steps are about topics.
	case step.Action == clusterfile.Create:
		return c.createTopic(ctx, step, dry)
	case step.Action == clusterfile.Delete:
		deleted, err := c.admin().DeleteTopic(ctx, step.Name)
		return kafkaops.WithMessage(err, deleted.ErrMessage)
	}
	if err := c.alterSettings(ctx, step, dry); err != nil {
		return err
	}
	return c.addPartitions(ctx, step, dry)
}

func (c *Cluster) createTopic(ctx context.Context, step clusterfile.Step, dry bool) error {
	settings := map[string]*string{}
	for name, value := range step.Settings.Set {
		settings[name] = &value
	}
	create := c.admin().CreateTopics
	if dry {
		create = c.admin().ValidateCreateTopics
	}

	const byCluster = -1
	created, err := create(ctx, int32(cmp.Or(step.Partitions, byCluster)), int16(cmp.Or(step.Replicas, byCluster)),
		settings, step.Name)
	response, missing := created.On(step.Name, nil)
	return cmp.Or(err, missing, kafkaops.WithMessage(response.Err, response.ErrMessage))
}

// addPartitions gives a topic as many partitions as the step says, if it says so.
func (c *Cluster) addPartitions(ctx context.Context, step clusterfile.Step, dry bool) error {
	if step.Partitions == 0 {
		return nil
	}
	update := c.admin().UpdatePartitions
	if dry {
		update = c.admin().ValidateUpdatePartitions
	}
	updated, err := update(ctx, step.Partitions, step.Name)
	response, missing := updated.On(step.Name, nil)
	return cmp.Or(err, missing, kafkaops.WithMessage(response.Err, response.ErrMessage))
}

// alterSettings changes those settings of a topic, or of all brokers, that the step has.
func (c *Cluster) alterSettings(ctx context.Context, step clusterfile.Step, dry bool) error {
	var changes []kadm.AlterConfig
	for name, value := range step.Settings.Set {
		changes = append(changes, kadm.AlterConfig{Op: kadm.SetConfig, Name: name, Value: &value})
	}
	for _, name := range step.Settings.Unset {
		changes = append(changes, kadm.AlterConfig{Op: kadm.DeleteConfig, Name: name})
	}

	var altered kadm.AlterConfigsResponses
	var err error
	switch {
	case len(changes) == 0:
		return nil
	case step.Kind == clusterfile.OfBrokers && dry:
		altered, err = c.admin().ValidateAlterBrokerConfigs(ctx, changes)
	case step.Kind == clusterfile.OfBrokers:
		altered, err = c.admin().AlterBrokerConfigs(ctx, changes)
	case dry:
		altered, err = c.admin().ValidateAlterTopicConfigs(ctx, changes, step.Name)
	default:
		altered, err = c.admin().AlterTopicConfigs(ctx, changes, step.Name)
	}
	if err != nil || len(altered) == 0 {
		return cmp.Or(err, kafkaops.ErrNoResponse)
	}
	return kafkaops.WithMessage(altered[0].Err, altered[0].ErrMessage)
}
