package spill

import (
	"errors"
	"path/filepath"
	"testing"

	"github.com/google/uuid"
)

func TestATableSpills(t *testing.T) {
	t.Parallel()
	const rows, valueBytes = 12_000, 1000
	for name, c := range map[string]struct {
		space  *Space
		onDisk bool
		err    error
	}{
		"space":         {InDir(t.TempDir(), nil), true, nil},
		"no directory":  {InDir(filepath.Join(t.TempDir(), "missing"), nil), false, nil},
		"required disk": {OnDisk(nil), false, errNoRoom},
		"nil":           {nil, false, nil},
	} {
		table := c.space.NewTable(valueBytes)
		value := make([]byte, valueBytes)
		for i := range rows {
			value[0] = byte(i)
			table.Add(uuid.UUID{byte(i), byte(i >> 8)}, value)
		}
		read := map[uuid.UUID]bool{}
		for shard := range Shards {
			err := table.Each(shard, func(id uuid.UUID, value []byte) {
				if read[id] || len(value) != valueBytes || value[0] != id[0] {
					t.Fatalf("%s: row %s is repeated or wrong", name, id)
				}
				read[id] = true
			})
			if !errors.Is(err, c.err) {
				t.Fatalf("%s: %v", name, err)
			}
		}
		if c.err == nil && len(read) != rows || (table.buffer.size > 0) != c.onDisk {
			t.Errorf("%s: %d rows, %d bytes on disk", name, len(read), table.buffer.size)
		}
		table.Close()
	}
}
