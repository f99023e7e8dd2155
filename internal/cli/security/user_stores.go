package security

import (
	"context"

	"github.com/twmb/franz-go/pkg/kadm"

	"varve/internal/store/postgres"
	"varve/metadata"
)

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
