package replica

import (
	"testing"

	"varve/internal/base/memory"
	"varve/internal/config"
)

func TestUnsetSizesShrinkToTheMemoryBudget(t *testing.T) {
	t.Parallel()
	set := map[string]string{"replica.fetch.response.max.bytes": "10485760",
		"log.cleaner.dedupe.buffer.size": "134217728"}
	for _, c := range []struct {
		settings                map[string]string
		brokers                 int
		limitMiB, fetched, keys int64
	}{{nil, 3, 512, 4, 32}, {nil, 100, 512, 1, 32}, {nil, 3, 8192, 10, 128}, {nil, 1, 0, 10, 128},
		{set, 3, 512, 10, 128}} {
		cfg, _ := config.Examine(c.settings)
		budget := memory.NewBudget(memory.Config{Limit: c.limitMiB << 20})
		fetched, keys := int64(maxFetchBytes(cfg, &budget, c.brokers)), cfg.CleanerMemory(budget.CompactionBytes)
		if fetched != c.fetched<<20 || keys != c.keys<<20 {
			t.Errorf("%+v: %d bytes for a response, %d for keys", c, fetched, keys)
		}
	}
}
