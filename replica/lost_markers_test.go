package replica

import (
	"context"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/metadata"
)

// An abortingLedger fails to record a loss once. Then it aborts what is open.
type abortingLedger struct {
	ledger
	log  *commitlog.Log
	ends []int64 // of log at each attempt
}

func (s *abortingLedger) RecordRebuildLoss(_ context.Context, _ metadata.TopicPartition, _ metadata.BrokerID, _ int32,
	_ int64, open []metadata.CutTransaction) error {
	for i := range open {
		open[i].Outcome = metadata.Aborted
	}
	s.ends = append(s.ends, s.log.End())
	if len(s.ends) == 1 {
		return kerr.RequestTimedOut
	}
	return nil
}

func TestARebuiltLogTakesNoMarkerBeforeItsLossIsStored(t *testing.T) {
	t.Parallel()
	d, id, store := openDir(t, t.TempDir()), uuid.New(), &abortingLedger{}
	defer d.Close()
	m := configured(t, nil, Config{Store: store, Dirs: []*commitlog.Dir{d}})
	defer m.Close()
	m.Apply(image(id, 1, uuid.Nil, nil))
	p := leading(t, m, id, 1)
	b := record.NewBuilder()
	b.Transactional, b.ProducerID, b.ProducerEpoch, b.BaseSequence = true, 7, 0, 0
	if _, err := p.Append(b.Add(time.Now().UnixMilli(), nil, []byte("v")).Build(), -1, time.Now()); err != nil {
		t.Fatal(err)
	}

	store.log = p.Log()
	m.Apply(image(id, 3, d.ID(), func(p *metadata.Partition) { p.Recovery = metadata.Recovering }))
	l := leading(t, m, id, 3).Log()
	if len(store.ends) != 2 || store.ends[1] != 1 {
		t.Errorf("the log ended at %v while the loss was being stored, want 1 twice", store.ends)
	}
	if aborted, err := l.Aborted(0, l.End()); err != nil || len(aborted) != 1 {
		t.Errorf("aborted are %+v, %v", aborted, err)
	}
}
