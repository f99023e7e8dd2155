// Package secure gives a testcluster.Cluster the TLS, users and ACLs of `varve dev --secure`. It is
// a package of its own because it links that command.
package secure

import (
	"context"
	"testing"

	"varve/internal/cli/dev"
	"varve/internal/test/testcluster"
)

// Users has the certificates, passwords and client settings of a secure cluster.
type Users struct{ *dev.DevSecurity }

// NewUsers creates them in a temporary directory.
func NewUsers(t testing.TB) Users {
	t.Helper()
	users, err := dev.NewDevSecurity(t.TempDir(), "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return Users{users}
}

// Option has the listener and the HTTP port use SASL_SSL. The database must have the schema.
func (u Users) Option() testcluster.ClusterOption {
	enroll := func(database string) error { return u.Enrol(context.Background(), database, nil) }
	return testcluster.Options(testcluster.Security("SASL_SSL", enroll), testcluster.SetAll(u.Settings()),
		testcluster.Set("varve.http.security.protocol", "SASL_SSL"))
}
