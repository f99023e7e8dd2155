//go:build e2e

package dashboards

import (
	"net/http"
	"os/exec"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"varve/internal/test/testcluster"
	"varve/internal/test/testpg"
	"varve/tiering/buckettest"
)

func TestAlertsAfterACrashWithoutDisks(t *testing.T) {
	longAndParallel(t)
	m := startMonitored(t, 1)
	m.cluster.KillAll(t)
	m.wipeDisks()
	m.awaitFiring("VarveClusterDown")
	m.cluster.StartAll(t)
	m.awaitFiring("VarveOfflinePartitions")
	m.awaitSilent("VarveClusterDown|VarveRecordsLost") // nothing is given up yet

	_, err := m.admin.ElectLeaders(t.Context(), kadm.ElectLiveReplica, nil)
	must(t, err)
	m.await(t, map[string]string{`count(ALERTS{alertname="VarveRecordsLost", alertstate="firing"})`: "[3]"})
	m.awaitSilent("VarveOfflinePartitions")

	m.cluster.StopAll(t)
	m.awaitSilent("VarveRecordsLost") // so the next one comes from the new process
	m.cluster.StartAll(t)
	m.awaitFiring("VarveRecordsLost")
	m.varve("tier", "accept-loss", "--all")
	m.awaitSilent("VarveRecordsLost")
}

func TestAlertsAfterACleanStopWithoutDisks(t *testing.T) {
	longAndParallel(t)
	m := startMonitored(t, 3)
	m.cluster.StopAll(t)
	m.wipeDisks()
	m.await(t, map[string]string{"sum(up)": "[0]"})
	m.cluster.StartAll(t)
	m.await(t, map[string]string{`sum(kafka_topic_partition_in_sync_replica{topic="orders"})`: "[9]",
		`sum(kafka_topic_partition_current_offset{topic="orders"})`: "[10]"})
	m.awaitSilent("VarveOfflinePartitions")
	m.wantSilentFor(20*time.Second, "VarveRecordsLost|VarveOfflinePartitions")
}

func TestAlertsForMissingReplicas(t *testing.T) {
	longAndParallel(t)
	m := startMonitored(t, 3, testcluster.Set("min.insync.replicas", "2"))
	m.cluster.Broker(3).Kill(t)
	m.awaitFiring("VarveBrokerDown")
	m.awaitFiring("VarveUnderReplicatedPartitions")
	m.cluster.Broker(2).Kill(t)
	m.awaitFiring("VarveUnderMinIsrPartitions")
	m.cluster.StartAll(t)
	m.awaitSilent("VarveBrokerDown|VarveUnder.*|VarveRecordsLost")
}

func TestAlertsForAPostgresOutage(t *testing.T) {
	longAndParallel(t)
	m := startMonitored(t, 1)
	m.cluster.Postgres.Stop()
	m.awaitFiring("VarvePostgresOutage")
	m.cluster.Postgres.Start()
	m.awaitSilent("VarvePostgres.*")
}

// The store accepts requests, and never responds.
func TestAlertsForAStalledBucket(t *testing.T) {
	longAndParallel(t)
	var stall sync.RWMutex
	store := buckettest.Amazon.NewStore()
	m := startMonitored(t, 1, testcluster.MockBucket(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		stall.RLock()
		defer stall.RUnlock()
		store.ServeHTTP(w, r)
	})))
	stall.Lock()
	resume := sync.OnceFunc(stall.Unlock)
	defer resume()
	m.write(m.client(), "orders", 0, 0)
	m.awaitFiring("VarveTailLags")
	resume()
	m.awaitSilent("VarveTailLags")
}

func TestAlertsForAnEmptyDatabase(t *testing.T) {
	longAndParallel(t)
	m := startMonitored(t, 1)
	m.cluster.StopAll(t)
	testpg.Exec(t, m.cluster.DatabaseURL(), `DROP SCHEMA public CASCADE; CREATE SCHEMA public`)

	// Broker.Start would wait until it is ready.
	cmd := exec.CommandContext(t.Context(), testcluster.Binary(t), "broker", "--config", m.cluster.ConfigFile(1))
	cmd.SysProcAttr = testcluster.DieWithParent()
	must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // it is killed
	m.awaitFiring("VarveWaitingForRestore")
}
