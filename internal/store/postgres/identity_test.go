package postgres_test

import (
	"log/slog"
	"testing"

	"varve/internal/store/postgres"
	"varve/internal/test/testpg"
)

// initdb chooses SQL_ASCII on a machine without locales.
func TestIdentityOfADatabaseInAnotherEncoding(t *testing.T) {
	t.Parallel()
	url := testpg.CreateDatabase(t, "TEMPLATE template0 ENCODING 'SQL_ASCII' LOCALE 'C'")
	if _, err := postgres.Migrate(t.Context(), url, "up", slog.New(slog.DiscardHandler)); err != nil {
		t.Fatal(err)
	}
	cluster, err := openURL(t, url).ClusterID(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if id, err := postgres.ReadIdentity(t.Context(), url); err != nil || id != (postgres.Identity{Cluster: cluster}) {
		t.Errorf("%+v, %v; want cluster %s", id, err, cluster)
	}
}
