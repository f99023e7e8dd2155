package backup_test

import (
	"testing"

	"github.com/google/uuid"

	"varve/internal/store/postgres"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/metadata"
)

func TestARestoreKeepsTheBalanceMode(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	register := func(s *postgres.Store, id metadata.BrokerID) {
		_, err := s.Register(t.Context(), metadata.Registration{ID: id, Incarnation: uuid.New(), Host: "new",
			Port: int32(id), Dirs: []metadata.DirID{uuid.New()},
			Endpoints: []metadata.Endpoint{{Listener: metadata.DefaultListener, Host: "new", Port: int32(id)}}})
		must(t, err)
	}
	for _, want := range []string{"full", "off"} {
		r := newRig(t) // its broker is of the first release
		if want == "full" {
			testpg.Exec(t, r.url, `DELETE FROM topic; DELETE FROM broker`)
		}
		register(r.store, 2)
		r.save(t)

		restored, err := r.restore(t)
		must(t, err)
		_, err = restored.Testify(t.Context(), metadata.Testimony{By: metadata.NoBroker})
		must(t, err)
		must(t, restored.GiveUpDisks(t.Context()))
		register(restored, 3)
		im, err := restored.Snapshot(t.Context())
		must(t, err)
		if got := im.DefaultBalance(); got != want {
			t.Errorf("varve.balance is %s, want %s", got, want)
		}
	}
}
