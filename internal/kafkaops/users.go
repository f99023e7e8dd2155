package kafkaops

import (
	"context"

	"github.com/twmb/franz-go/pkg/kadm"
)

// Users is the userStore that Kafka's protocol gives. It sends a request for each
// mechanism, because Kafka refuses two changes of a user in one.
type Users struct{ Admin *kadm.Client }

func (u Users) List(ctx context.Context) (map[string][]kadm.ScramMechanism, error) {
	described, err := u.Admin.DescribeUserSCRAMs(ctx)
	if err != nil {
		return nil, err
	}
	known := map[string][]kadm.ScramMechanism{}
	for name, user := range described {
		for _, credential := range user.CredInfos {
			known[name] = append(known[name], credential.Mechanism)
		}
	}
	return known, described.Error()
}

func (u Users) SetPassword(ctx context.Context, name, password string, iterations int32) error {
	for _, mechanism := range []kadm.ScramMechanism{kadm.ScramSha256, kadm.ScramSha512} {
		change := kadm.UpsertSCRAM{User: name, Mechanism: mechanism, Iterations: iterations, Password: password}
		if err := u.alter(ctx, name, nil, []kadm.UpsertSCRAM{change}); err != nil {
			return err
		}
	}
	return nil
}

func (u Users) Remove(ctx context.Context, name string, mechanisms []kadm.ScramMechanism) error {
	for _, mechanism := range mechanisms {
		if err := u.alter(ctx, name, []kadm.DeleteSCRAM{{User: name, Mechanism: mechanism}}, nil); err != nil {
			return err
		}
	}
	return nil
}

func (u Users) alter(ctx context.Context, name string, gone []kadm.DeleteSCRAM, set []kadm.UpsertSCRAM) error {
	altered, err := u.Admin.AlterUserSCRAMs(ctx, gone, set)
	if err != nil {
		return err
	}
	return WithMessage(altered[name].Err, altered[name].ErrMessage)
}
