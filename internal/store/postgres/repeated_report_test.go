package postgres_test

import (
	"errors"
	"testing"
	"time"

	"varve/internal/store/postgres"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/metadata"
)

// awaitingOthers is a standby that has heard broker 1, and waits for brokers 2 and 3, whose heartbeats arrive.
type awaitingOthers struct {
	url    string
	store  *postgres.Store // of broker 1
	report metadata.Testimony
	tp     metadata.TopicPartition
}

func hearBroker1(t *testing.T) awaitingOthers {
	t.Helper()
	pg := testpg.Server(t)
	s := openURL(t, pg.URL())
	for id := metadata.BrokerID(1); id <= 3; id++ {
		newBroker(id).join(t, s)
	}
	tp := metadata.TopicPartition{TopicID: topic(t, s, "flights", ids{1, 2, 3})}
	report := metadata.Testimony{By: 1, Memory: snapshot(t, s)}

	save(t, pg)
	failOver(t, pg)
	h := awaitingOthers{url: pg.URL(), store: s, report: report, tp: tp}
	h.testify(t, report, false)

	// Nothing times out, however slow the test is.
	testpg.Exec(t, h.url, `UPDATE history SET opened_at = opened_at + interval '1 hour'`)
	testpg.Exec(t, h.url, `UPDATE broker_lease SET expires_at = now() + interval '1 hour'`)
	return h
}

func (h awaitingOthers) testify(t *testing.T, report metadata.Testimony, wantSettled bool) {
	t.Helper()
	if settled, err := h.store.Testify(t.Context(), report); err != nil || settled != wantSettled {
		t.Fatalf("report of broker %d: settled %v, want %v: %v", report.By, settled, wantSettled, err)
	}
}

// A broker that was heard waits for none of the locks that the reports of others take.
func TestAHeardBrokerLeavesTheLocksToOthers(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	h := hearBroker1(t)
	const locks = `BEGIN; SELECT FROM history FOR UPDATE; LOCK TABLE controller_epoch IN EXCLUSIVE MODE`
	if _, err := connect(t, h.url).Exec(t.Context(), locks); err != nil {
		t.Fatal(err)
	}

	h.testify(t, h.report, false)
	h.testify(t, metadata.Testimony{By: metadata.NoBroker}, false)

	_, _, err := h.store.AcquireController(t.Context(), 1, time.Second)
	if later, ok := errors.AsType[*postgres.UnavailableError](err); !ok || !later.Undecided() {
		t.Errorf("seeking the controller's role: %v", err)
	}
}

func TestARepeatedReportCountsWhileOnlyAbsentBrokersAreAwaited(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	h := hearBroker1(t)
	testpg.Exec(t, h.url, `UPDATE broker_lease SET expires_at = now() WHERE broker_id <> 1`)

	learned := *h.report.Memory.Partition(h.tp)
	learned.ISR = ids{1, 2}
	learned.PartitionEpoch++
	memory := *h.report.Memory
	if err := memory.Derive(h.report.Memory, metadata.Delta{Partitions: []*metadata.Partition{&learned}}); err != nil {
		t.Fatal(err)
	}
	h.testify(t, metadata.Testimony{By: 1, Memory: &memory}, false)

	if isr := snapshot(t, h.store).Partition(h.tp).ISR; len(isr) != 2 {
		t.Errorf("in sync are %v, want 1 and 2", isr)
	}
}

func TestARepeatedReportKeepsTheConnections(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	h := hearBroker1(t)
	heartbeatSession := func() int {
		if _, err := h.store.Heartbeat(t.Context(), 1, h.report.Memory.Brokers[1].Epoch, 0, time.Hour); err != nil {
			t.Fatal(err)
		}
		return testpg.Count(t, h.url, `SELECT pid FROM broker_lease WHERE broker_id = 1`)
	}
	testpg.Exec(t, h.url, `ALTER TABLE broker_lease ADD pid int DEFAULT 0;
		CREATE FUNCTION note_pid() RETURNS trigger LANGUAGE plpgsql AS
			'BEGIN NEW.pid = pg_backend_pid(); RETURN NEW; END';
		CREATE TRIGGER note_pid BEFORE UPDATE ON broker_lease FOR EACH ROW EXECUTE FUNCTION note_pid()`)
	first := heartbeatSession()

	testpg.Exec(t, h.url, `UPDATE broker_lease SET expires_at = now() WHERE broker_id <> 1`)
	h.testify(t, h.report, false)
	h.testify(t, metadata.Testimony{By: 2}, false)
	h.testify(t, metadata.Testimony{By: 3}, true)
	h.testify(t, h.report, true)

	if now := heartbeatSession(); first == 0 || now != first {
		t.Errorf("heartbeats went from session %d to %d", first, now)
	}
}
