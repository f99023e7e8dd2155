package security

import (
	"context"

	"github.com/twmb/franz-go/pkg/kadm"

	"varve/internal/cli/connect"
	"varve/internal/client/kafkaops"
	"varve/internal/store/postgres"
	"varve/metadata"
)

// usersOfBrokers gives each call its own timeout, since a person may think for long between two of them.
type usersOfBrokers struct{ users kafkaops.Users }

func (u usersOfBrokers) List(ctx context.Context) (map[string][]kadm.ScramMechanism, error) {
	ctx, cancel := context.WithTimeout(ctx, connect.RequestTimeout)
	defer cancel()
	return u.users.List(ctx)
}

func (u usersOfBrokers) SetPassword(ctx context.Context, name, password string, iterations int32) error {
	ctx, cancel := context.WithTimeout(ctx, connect.RequestTimeout)
	defer cancel()
	return u.users.SetPassword(ctx, name, password, iterations)
}

func (u usersOfBrokers) Remove(ctx context.Context, name string, mechanisms []kadm.ScramMechanism) error {
	ctx, cancel := context.WithTimeout(ctx, connect.RequestTimeout)
	defer cancel()
	return u.users.Remove(ctx, name, mechanisms)
}

// usersInPostgres is the userStore that needs no broker. The metadata numbers mechanisms as Kafka's
// protocol does.
type usersInPostgres struct{ store *postgres.Store }

func (u usersInPostgres) List(ctx context.Context) (map[string][]kadm.ScramMechanism, error) {
	im, err := u.store.Snapshot(ctx)
	if err != nil {
		return nil, err
	}
	known := map[string][]kadm.ScramMechanism{}
	for name, has := range im.Access.Users {
		for mechanism := range has {
			known[name] = append(known[name], kadm.ScramMechanism(mechanism))
		}
	}
	return known, nil
}

func (u usersInPostgres) SetPassword(ctx context.Context, name, password string, iterations int32) error {
	changes, err := Credentials(name, password, iterations)
	if err != nil {
		return err
	}
	return u.store.AlterUsers(ctx, changes)
}

func (u usersInPostgres) Remove(ctx context.Context, name string, mechanisms []kadm.ScramMechanism) error {
	var changes []metadata.UserChange
	for _, mechanism := range mechanisms { // a change without a credential removes it
		changes = append(changes, metadata.UserChange{User: name, Mechanism: metadata.SCRAMMechanism(mechanism)})
	}
	return u.store.AlterUsers(ctx, changes)
}
