package scenario

import (
	"encoding/json"
	"math"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/admin"
	"varve/internal/bucket/cost"
	"varve/internal/test/testcli"
	"varve/internal/test/testpg"
)

func (r *apiRig) cost(user, flags string) (report cost.Report, rows map[string]cost.Row) {
	r.t.Helper()
	out, err := runVarve(r.t, r.as(user, "tier cost --format json "+flags)...)
	r.must(err)
	r.must(json.Unmarshal([]byte(out), &report))
	rows = map[string]cost.Row{}
	for _, row := range report.Rows {
		rows[row.Name()] = row
	}
	return report, rows
}

// segmentBytes returns the size of all segments' objects.
func (r *apiRig) segmentBytes() (bytes int64) {
	files, err := filepath.Glob(strings.TrimPrefix(r.bucket, "file://") + "/??/*/*/*")
	r.must(err)
	for _, file := range files {
		info, err := os.Stat(file)
		r.must(err)
		bytes += info.Size()
	}
	return bytes
}

func TestTierCost(t *testing.T) {
	t.Parallel()
	// A MiB costs 1.
	r := startAPIRig(t, map[string]string{"varve.tier.prices": "STANDARD.storage=1024", "log.retention.ms": "-1",
		"varve.tier.compression": testcli.Off("the report has to suggest it"), "compression.type": "uncompressed"})
	r.fill("orders", 1, kgo.StringRecord(strings.Repeat("order ", 50_000)))
	mustSay(t, "has these records", r.as("admin", "topic fork orders copy --offset 0:1")...) // which uploads them
	im, err := r.store.Snapshot(t.Context())
	r.must(err)
	id := im.ByName["orders"].ID.String()
	counts := cost.Counts{Period: 3 * 24 * time.Hour, ByAccount: map[string]cost.Requests{id: {Puts: 1e6},
		cost.DownloadedAccount(id): {ReadBytes: 17 << 30}, cost.ServedAccount(id): {ReadBytes: 4 << 30}}}
	r.must(r.store.AddBucketRequests(t.Context(), counts))
	testpg.Exec(t, r.database, `UPDATE bucket_requests SET week = week - 14`) // too old to count
	r.must(r.store.AddBucketRequests(t.Context(), counts))
	r.must(r.store.AddBucketRequests(t.Context(), counts))

	report, rows := r.cost("admin", "")
	bytes := r.segmentBytes()
	mib, orders := float64(bytes)/(1<<20), rows["orders"]
	if *orders.Bytes != bytes || *rows["copy"].Bytes != 0 || *orders.StoragePrice != mib ||
		math.Round(*orders.RequestPrice) != 100 || math.Abs(*orders.PriceInAYear-100-361*mib) > 0.5 ||
		rows["(backups)"].Bytes == nil || len(report.Savings) != 2 {
		t.Errorf("with %d bytes in the bucket:\n%s", bytes, mustSay(t, "", r.as("admin", "tier cost")...))
	}
	// At its list price, so many PUTs would cost more than the cold class saves.
	mustSay(t, "varve.tier.storage.class=GLACIER_IR", r.as("admin", "tier cost --price GLACIER_IR.put=0.005")...)
	if report, _ = r.cost("admin", "orders --set varve.tier.compression=zstd"); *report.Savings[0].Now != 0 ||
		*report.Savings[0].InAYear < 300*mib {
		t.Errorf("compression saves %v", *report.Savings[0].InAYear)
	}
	if _, rows = r.cost("admin", "orders --price standard.storage=2048"); *rows["orders"].StoragePrice != 2*mib {
		t.Errorf("at twice the price: %v", *rows["orders"].StoragePrice)
	}
	mustSay(t, "NEARLINE is unknown", r.as("admin", "tier cost --set varve.tier.storage.class=NEARLINE")...)
	mustRefuse(t, "Use GLACIER_IR", r.as("admin", "tier cost --set varve.tier.storage.class=GLACIER")...)
	mustRefuse(t, "is not estimated", r.as("admin", "tier cost --set segment.ms=1")...)
	mustRefuse(t, "there is no topic", r.as("admin", "tier cost missing")...)
	r.logIn("admin", "127.0.0.1").see("cost?setting=retention.ms&value=1d", http.StatusOK, "retention.ms=86400000",
		"(backups)", "Month 12", "34.0 GiB", "8.0 GiB", "4.25")
	r.logIn("admin", "127.0.0.1").see("cost?setting=varve.replication.path&value=bucket", http.StatusOK,
		"Replication between zones")

	r.needs("tier cost orders", kmsg.ACLOperationDescribe, admin.TopicResource("orders"))
	if report, rows = r.cost("alice", ""); len(rows)+len(report.Savings) != 0 || *report.Trend[0].Bytes != 0 {
		t.Errorf("without permission: %+v", report)
	}
	r.needs("tier cost orders", kmsg.ACLOperationDescribeConfigs, admin.TopicResource("orders"))
	if _, rows = r.cost("alice", ""); len(rows) != 1 {
		t.Errorf("with permission on one topic: %v", rows)
	}

	_, err = r.admin.DeleteTopic(t.Context(), "orders")
	r.must(err)
	if _, rows = r.cost("admin", ""); rows["(deleted)"].RemovedBytes != bytes {
		t.Errorf("after the deletion:\n%s", mustSay(t, "", r.as("admin", "tier cost")...))
	}
}
