package kafkaops

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
)

// Users is the userStore that Kafka's protocol gives. It sends a request for each
// mechanism, because Kafka refuses two changes of a user in one.
type Users struct{ Admin *kadm.Client }

// List returns the SCRAM mechanisms of each user.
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

// SetPassword creates a user, or replaces its password.
func (u Users) SetPassword(ctx context.Context, name, password string, iterations int32) error {
	for _, mechanism := range []kadm.ScramMechanism{kadm.ScramSha256, kadm.ScramSha512} {
		change := kadm.UpsertSCRAM{User: name, Mechanism: mechanism, Iterations: iterations, Password: password}
		if err := u.alter(ctx, name, nil, []kadm.UpsertSCRAM{change}); err != nil {
			return err
		}
	}
	return nil
}

// Remove deletes a user's credentials of these mechanisms.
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

// A UserStore keeps the users of a cluster. The brokers are one, and Postgres is one.
type UserStore interface {
	// List returns the mechanisms by which each user can log in.
	List(ctx context.Context) (map[string][]kadm.ScramMechanism, error)
	// SetPassword lets a user log in with this password, and no other. It creates a new user.
	SetPassword(ctx context.Context, name, password string, iterations int32) error
	// Remove deletes the passwords of a user, who has them for these mechanisms.
	Remove(ctx context.Context, name string, mechanisms []kadm.ScramMechanism) error
}

// DeleteUser deletes a user. It returns an error if there is none of that name.
func DeleteUser(ctx context.Context, users UserStore, name string) error {
	known, err := users.List(ctx)
	if err != nil {
		return err
	}
	if _, exists := known[name]; !exists {
		return fmt.Errorf("there is no user %q: varve security user list names all", name)
	}
	return users.Remove(ctx, name, known[name])
}
