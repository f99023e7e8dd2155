package feed

import (
	"cmp"
	"context"
	"errors"
	"reflect"
	"slices"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"varve/internal/table"
	"varve/internal/table/source"
	"varve/internal/table/work"
)

// The causes of lag that are failures.
const (
	CauseBucket   table.Cause = "the bucket is unavailable"
	CauseRegistry table.Cause = "the schema registry is unavailable"
	CauseDisk     table.Cause = "no disk space for temporary files"
	CauseError    table.Cause = "the conversion fails"
)

// reportEvery is how often a report with a cause is repeated.
const reportEvery = table.ReportTTL / 3

var causeLabels = map[table.Cause]string{table.CauseTransaction: "transaction", table.CauseHistory: "history",
	table.CauseGap: "gap", CauseBucket: "bucket", CauseRegistry: "registry", CauseDisk: "disk", CauseError: "error"}

type metrics struct {
	lag, due          *prometheus.GaugeVec
	rows, bytes       *prometheus.CounterVec
	badRows, restRows prometheus.Counter
}

func newMetrics(reg prometheus.Registerer) metrics {
	f := promauto.With(reg)
	return metrics{
		lag: f.NewGaugeVec(prometheus.GaugeOpts{Name: "varve_table_lag_offsets",
			Help: "Offsets of the partitions led here that the last run left unconverted, by cause: transaction, " +
				"history, gap, bucket, registry, disk or error. Absent while unknown."}, []string{"topic", "cause"}),
		due: f.NewGaugeVec(prometheus.GaugeOpts{Name: "varve_table_due_timestamp_seconds",
			Help: "When this broker is to convert a table's new records next. It stays in the past while that " +
				"fails or hangs."}, []string{"topic"}),
		rows: f.NewCounterVec(prometheus.CounterOpts{Name: "varve_table_converted_rows_total",
			Help: "Records converted for tables, by the name of the job."}, []string{"name"}),
		bytes: f.NewCounterVec(prometheus.CounterOpts{Name: "varve_table_converted_bytes_total",
			Help: "Uncompressed bytes of the values converted for tables, by the name of the job."}, []string{"name"}),
		badRows: f.NewCounter(prometheus.CounterOpts{Name: "varve_table_bad_rows_total",
			Help: "Records that became a row with kafka_error."}),
		restRows: f.NewCounter(prometheus.CounterOpts{Name: "varve_table_rest_rows_total",
			Help: "Records with a value that its column does not hold exactly, and that is in kafka_rest."}),
	}
}

type sentReport struct {
	table.Report
	at time.Time
}

// causeOf says why offsets are missing from a table. failure is that of either job.
func causeOf(missing, gaps []table.Range, stable int64, failure error) table.Cause {
	switch readable := table.Subtract(missing, gaps); {
	case len(missing) == 0:
		return ""
	case len(readable) == 0 || readable[0].Start >= stable:
		if len(gaps) > 0 {
			return table.CauseGap
		}
		return table.CauseTransaction
	case failure == nil:
		return table.CauseHistory
	case errors.Is(failure, source.ErrBucket) || errors.Is(failure, errUpload):
		return CauseBucket
	case errors.Is(failure, errRegistry):
		return CauseRegistry
	case errors.Is(failure, work.ErrNoSpace) || errors.Is(failure, syscall.ENOSPC):
		return CauseDisk
	}
	return CauseError
}

// report tells Postgres and the metrics how a turn has ended. It returns failure, or else its own error.
func (f *Feed) report(ctx context.Context, l *lane, v *view, failure error) (err error) {
	v.mu.Lock()
	previous, ran := v.mu.failures[l.name]
	either := cmp.Or(failure, v.mu.failures[HistoryJob])
	v.mu.Unlock()

	if failure != nil {
		err = f.cfg.Store.ReportError(ctx, v.table, l.name, failure.Error())
	} else if previous != nil || !ran { // the message may be from before a restart
		err = f.cfg.Store.ReportError(ctx, v.table, l.name, "")
	}
	if l == &f.fresh {
		err = cmp.Or(f.reportLag(ctx, v, either), err)
	}

	v.mu.Lock()
	defer v.mu.Unlock()
	v.mu.failures[l.name] = cmp.Or(failure, err)
	return cmp.Or(failure, err)
}

// reportLag writes to Postgres only what has changed, or would soon count as out of date.
func (f *Feed) reportLag(ctx context.Context, v *view, failure error) error {
	var changed []table.Report
	sent, lag, gaps := map[int32]sentReport{}, map[table.Cause]int64{}, v.gaps()
	for _, p := range v.partitions {
		if !p.leads {
			continue
		}
		log := []table.Range{{Partition: p.Partition, Start: p.logStart, End: p.offsets.HighWatermark}}
		missing := table.Subtract(log, table.OfPartition(v.claimed, p.Partition))
		r := table.Report{Gaps: table.Intersect(missing, table.OfPartition(gaps, p.Partition))}
		r.Partition, r.LeaderEpoch, r.HighWatermark = p.Partition, p.epoch, p.offsets.HighWatermark
		r.Cause = causeOf(missing, r.Gaps, p.stable, failure)
		lag[r.Cause] += table.Count(missing)

		last, known := v.fresh.reported[p.Partition]
		if !known || !reflect.DeepEqual(last.Report, r) || r.Cause != "" && time.Since(last.at) > reportEvery {
			last, changed = sentReport{r, time.Now()}, append(changed, r)
		}
		sent[p.Partition] = last
	}
	f.publish(v, lag)
	if len(changed) > 0 {
		if err := f.cfg.Store.Report(ctx, v.table, changed); err != nil {
			return err
		}
	}
	v.fresh.reported = sent
	return nil
}

func (f *Feed) publish(v *view, lag map[table.Cause]int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	v.due, v.lag = cmp.Or(v.fresh.next, v.due), lag
	f.publishLocked(v.topic)
}

// publishLocked sets the metrics of a topic to the worst of its tables, or deletes them.
func (f *Feed) publishLocked(topic string) {
	states, lag := f.mu.states[topic], map[table.Cause]int64{}
	if len(states) == 0 {
		f.metrics.due.DeleteLabelValues(topic)
	} else {
		first := slices.MinFunc(states, func(a, b *state) int { return a.due.Compare(b.due) })
		f.metrics.due.WithLabelValues(topic).Set(float64(first.due.Unix()))
	}
	for _, s := range states {
		for cause, n := range s.lag {
			lag[cause] = max(lag[cause], n)
		}
	}
	for cause, label := range causeLabels {
		if len(lag) == 0 { // this broker leads no partition
			f.metrics.lag.DeleteLabelValues(topic, label)
		} else {
			f.metrics.lag.WithLabelValues(topic, label).Set(float64(lag[cause]))
		}
	}
}
