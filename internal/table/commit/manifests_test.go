package commit

import (
	"testing"
)

func TestRemovalReadsOneManifest(t *testing.T) {
	t.Parallel()
	const each = 2 * smallManifest
	for _, manifests := range []int{4, 40} {
		h := newHistory(t)
		for id := range maxManifestColumns / each {
			field := h.change.Table.Schema.Fields[0]
			field.ID = 100 + id
			h.change.Table.Schema.Fields = append(h.change.Table.Schema.Fields, field)
		}
		var keys [][]string
		for range manifests {
			keys = append(keys, h.commit(each, 1))
		}
		for _, i := range []int{0, 2, 1} {
			h.read, h.change.RemovedFrom = 0, []int64{int64(i + 1)}
			h.commit(0, 0, keys[i][0])
			if h.read > 2*each { // the other is one that it absorbs
				t.Errorf("%d manifests: read %d entries", manifests, h.read)
			}
		}
		h.commit(0, 0, keys[3][0]) // a wrong hint costs only reads
	}
}
