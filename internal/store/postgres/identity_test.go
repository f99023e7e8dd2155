package postgres_test

import (
	"testing"

	"github.com/google/uuid"

	"varve/internal/store/postgres"
	"varve/internal/test/testpg"
)

func TestIdentityThroughEachStepOfARestore(t *testing.T) {
	t.Parallel()
	url, id, restoreID := testpg.URL(t), uuid.New(), uuid.New()
	read := func() postgres.Identity {
		got, err := postgres.ReadIdentity(t.Context(), url)
		if err != nil {
			t.Fatal(err)
		}
		return got
	}
	if got := read(); got != (postgres.Identity{}) {
		t.Errorf("an empty database is %+v", got)
	}

	conn := testpg.Connect(t, url)
	conn.Exec(t, `INSERT INTO cluster (id, cluster_id) VALUES (1, $1)`, id.String())
	if got := read(); got != (postgres.Identity{Cluster: id}) {
		t.Errorf("a new cluster is %+v", got)
	}

	conn.Exec(t, `UPDATE cluster SET restore_id = $1`, uuid.Max.String())
	if !read().Restoring {
		t.Error("an unfinished restore is not noticed")
	}

	conn.Exec(t, `UPDATE cluster SET restore_id = $1`, restoreID.String())
	if got := read(); got != (postgres.Identity{Cluster: id, Restore: restoreID}) {
		t.Errorf("a restored cluster is %+v", got)
	}

	_, unlock, err := postgres.LockRestore(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	defer unlock()
	if !read().Restoring {
		t.Error("a running restore is not noticed")
	}
}
