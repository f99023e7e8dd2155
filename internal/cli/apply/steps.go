package apply

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/cmd/varve/clusterfile"
	"varve/internal/cli/connect"
	"varve/internal/cli/output"
	securitycmd "varve/internal/cli/security"
	"varve/internal/kafkaops"
	"varve/metadata"
	"varve/security"
)

// checkSteps has the brokers check the steps without taking them, and returns what they refuse.
// Kafka's protocol has no such check for users, ACLs and deletions.
func (a *applyOptions) checkSteps(ctx context.Context, steps []clusterfile.Step) (mistakes []clusterfile.Mistake) {
	for _, step := range steps {
		if step.Action == clusterfile.Delete || step.Kind == clusterfile.OfUser || step.Kind == clusterfile.OfACL {
			continue
		}
		err := a.take(ctx, step, true)

		// Whoever only reviews a plan may lack the permission to carry it out.
		if err == nil || a.onlyPlan && lacksPermission(err) {
			continue
		}
		mistakes = append(mistakes, clusterfile.Mistake{Line: step.Line,
			Text: fmt.Sprintf("%s %s: %s", step.Kind, step.Name, kafkaops.Reason(err))})
	}
	return mistakes
}

// lacksPermission returns true if the brokers have refused a change because of who has asked for
// it.
func lacksPermission(err error) bool {
	return errors.Is(err, kerr.TopicAuthorizationFailed) || errors.Is(err, kerr.ClusterAuthorizationFailed)
}

// takeSteps takes the steps in their order, and notes in each how it went. It stops at the first
// failure, because later steps delete what earlier ones replace.
func (a *applyOptions) takeSteps(ctx context.Context, cmd *cobra.Command, steps []AppliedStep) error {
	shown := output.NewProgress(cmd.ErrOrStderr(), output.IsTerminal(cmd.ErrOrStderr()), int64(len(steps)), "changes")
	defer shown.Clear()

	for len(steps) > 0 {
		var first error
		results := a.takeNext(ctx, steps)
		for i, err := range results {
			step := &steps[i]
			step.Done = err == nil
			if err != nil {
				step.Error = kafkaops.Reason(err)
				first = cmp.Or(first, fmt.Errorf("%s:%d: %s %s: %s. Run the command again to go on", a.path, step.Line,
					step.Kind, step.Name, step.Error))
			}
		}
		if first != nil {
			return first
		}
		shown.Add(len(results))
		steps = steps[len(results):]
	}
	return nil
}

// takeNext takes the first step, or the first few, and returns an error or nil for each of these.
// ACLs go together in one request: a permission must not count without the denial that limits it.
func (a *applyOptions) takeNext(ctx context.Context, steps []AppliedStep) []error {
	var acls []metadata.ACL
	for _, step := range steps {
		if step.Kind != clusterfile.OfACL || step.Action != steps[0].Action {
			break
		}
		acls = append(acls, step.ACL)
	}
	if len(acls) == 0 {
		return []error{a.take(ctx, steps[0].Step, false)}
	}

	ctx, cancel := context.WithTimeout(ctx, connect.RequestTimeout)
	defer cancel()
	if steps[0].Action == clusterfile.Delete {
		return kafkaops.WithdrawACLs(ctx, a.Client, acls)
	}
	return kafkaops.SendACLs(ctx, a.Client, acls)
}

// take takes a step that is not about an ACL. With dry, the brokers only check it: that is for the
// steps that checkSteps chooses.
func (a *applyOptions) take(ctx context.Context, step clusterfile.Step, dry bool) error {
	ctx, cancel := context.WithTimeout(ctx, connect.RequestTimeout)
	defer cancel()

	switch {
	case step.Kind == clusterfile.OfBrokers:
		return a.alterSettings(ctx, step, dry)
	case step.Kind == clusterfile.OfQuota:
		return kafkaops.AlterQuotas(ctx, a.admin, step.Entity, step.Settings.Set, step.Settings.Unset, dry)
	case step.Kind == clusterfile.OfUser && step.Action == clusterfile.Delete:
		return securitycmd.DeleteUser(ctx, kafkaops.Users{Admin: a.admin}, step.Name)
	case step.Kind == clusterfile.OfUser:
		return kafkaops.Users{Admin: a.admin}.SetPassword(ctx, step.Name, a.passwords[step.Name],
			security.MinIterations)

	// The other steps are about topics.
	case step.Action == clusterfile.Create:
		return a.createTopic(ctx, step, dry)
	case step.Action == clusterfile.Delete:
		deleted, err := a.admin.DeleteTopic(ctx, step.Name)
		return kafkaops.WithMessage(err, deleted.ErrMessage)
	}
	if err := a.alterSettings(ctx, step, dry); err != nil {
		return err
	}
	return a.addPartitions(ctx, step, dry)
}

func (a *applyOptions) createTopic(ctx context.Context, step clusterfile.Step, dry bool) error {
	settings := map[string]*string{}
	for name, value := range step.Settings.Set {
		settings[name] = &value
	}
	create := a.admin.CreateTopics
	if dry {
		create = a.admin.ValidateCreateTopics
	}

	const byCluster = -1
	created, err := create(ctx, int32(cmp.Or(step.Partitions, byCluster)), int16(cmp.Or(step.Replicas, byCluster)),
		settings, step.Name)
	response, missing := created.On(step.Name, nil)
	return cmp.Or(err, missing, kafkaops.WithMessage(response.Err, response.ErrMessage))
}

// addPartitions gives a topic as many partitions as the step says, if it says so.
func (a *applyOptions) addPartitions(ctx context.Context, step clusterfile.Step, dry bool) error {
	if step.Partitions == 0 {
		return nil
	}
	update := a.admin.UpdatePartitions
	if dry {
		update = a.admin.ValidateUpdatePartitions
	}
	updated, err := update(ctx, step.Partitions, step.Name)
	response, missing := updated.On(step.Name, nil)
	return cmp.Or(err, missing, kafkaops.WithMessage(response.Err, response.ErrMessage))
}

// alterSettings changes those settings of a topic, or of all brokers, that the step has.
func (a *applyOptions) alterSettings(ctx context.Context, step clusterfile.Step, dry bool) error {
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
		altered, err = a.admin.ValidateAlterBrokerConfigs(ctx, changes)
	case step.Kind == clusterfile.OfBrokers:
		altered, err = a.admin.AlterBrokerConfigs(ctx, changes)
	case dry:
		altered, err = a.admin.ValidateAlterTopicConfigs(ctx, changes, step.Name)
	default:
		altered, err = a.admin.AlterTopicConfigs(ctx, changes, step.Name)
	}
	if err != nil || len(altered) == 0 {
		return cmp.Or(err, kafkaops.ErrNoResponse)
	}
	return kafkaops.WithMessage(altered[0].Err, altered[0].ErrMessage)
}
