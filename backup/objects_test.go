package backup_test

import (
	"testing"

	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
)

func TestFilesOfTablesAreNotAllStoredAgain(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	r := newRig(t)
	testpg.Exec(t, r.url, `INSERT INTO iceberg_object (key, topic_id, table_id, state, changed_at, starts)
		SELECT n, md5('')::uuid, md5('')::uuid, 2, 'epoch', array_fill(1e18::bigint, '{100}')
		FROM generate_series(1, 8000) AS n`)
	r.save(t)
	before := len(r.parts(t))
	testpg.Exec(t, r.url, `DELETE FROM iceberg_object WHERE key = '1'`)
	r.save(t)
	if stored := len(r.parts(t)) - before; stored > 2 || before < 4 {
		t.Errorf("%d of %d parts were stored again", stored, before)
	}
}
