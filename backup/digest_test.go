package backup_test

import (
	"testing"

	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
)

// TestADigestComesBack: also one that was added long after the segment's upload and first backup.
func TestADigestComesBack(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	r := newRig(t)
	r.upload(t, 0, 100) // more than an index holds itself
	testpg.Exec(t, r.url, `UPDATE remote_segment SET changed_at = changed_at - interval '1 day'`)
	r.save(t)
	live, err := r.store.LiveSegments(t.Context(), r.topic, 0, 1)
	must(t, err)
	must(t, r.store.SetDigest(t.Context(), live[0].ID, []byte("digest")))
	r.save(t)

	restored, err := r.restore(t)
	must(t, err)
	if got, err := restored.DigestOf(t.Context(), live[0].ID); err != nil || string(got) != "digest" {
		t.Errorf("%q, %v", got, err)
	}
}
