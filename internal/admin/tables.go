package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/bucket/buckets"
	"varve/internal/bucket/cost"
	"varve/internal/client/kafkaops"
	"varve/internal/cluster/clusterconfig"
	"varve/internal/config"
	"varve/internal/config/feature"
	"varve/internal/table"
	"varve/internal/table/datafile"
	"varve/internal/table/glue"
	"varve/internal/table/work"
	"varve/metadata"
)

// ErrNoTable means that a topic does not exist, or that its settings ask for no table.
var ErrNoTable = errors.New("there is no table")

// rebuildGrace is the most that a rebuild keeps the old files for, so that running queries can end.
const rebuildGrace = time.Hour

// A TablesRequest asks for the list of tables.
type TablesRequest struct{}

// A TableRequest asks for the description of a table.
type TableRequest struct {
	Topic  string          `json:"topic"`
	Latest bool            `json:"latest,omitempty"` // the latest-value table, if the topic has both
	Until  map[int32]int64 `json:"until"`            // of an earlier response, to wait for what was committed then
}

// A RebuildTableRequest names the table to rebuild.
type RebuildTableRequest struct {
	Topic  string `json:"topic"`
	Latest bool   `json:"latest,omitempty"` // as in TableRequest
	// DropRows is how many rows may be lost since the log lacks them. It lets a rebuild finish that waits for it.
	DropRows int64 `json:"drop_rows,omitempty"`
	Cancel   bool  `json:"cancel,omitempty"` // ends a rebuild, and keeps the table
}

// ListTables returns the tables whose topics the caller may describe, by name.
func (s *Service) ListTables(ctx context.Context, who Caller, _ TablesRequest, _ Progress) ([]TableSummary, error) {
	v, err := s.viewTables(ctx)
	if err != nil {
		return nil, err
	}
	maps.DeleteFunc(v.topics, func(name string, _ work.Topic) bool { return !maySee(who, name) })
	names := slices.Sorted(maps.Keys(v.topics))
	list, ends := []TableSummary{}, v.stableOffsets(ctx, nil, names...)
	for _, name := range names {
		for _, latest := range []bool{false, true} {
			if !v.topics[name].Config.Table.Has(latest) {
				continue
			}
			status, err := v.status(ctx, name, latest)
			if err != nil {
				return nil, err
			}
			catchUp(&status.Status, v.topics[name].Topic, ends[name])
			list = append(list, v.summary(name, status))
		}
	}
	return list, nil
}

// DescribeTable needs DESCRIBE on the topic, and READ for the columns.
func (s *Service) DescribeTable(ctx context.Context, who Caller, req TableRequest, _ Progress) (*TableInfo, error) {
	v, status, err := s.findTable(ctx, who, req.Topic, req.Latest)
	if err != nil {
		return nil, err
	}
	info := &TableInfo{Until: v.stableOffsets(ctx, req.Until, req.Topic)[req.Topic]}
	info.Pending = catchUp(&status.Status, v.topics[req.Topic].Topic, info.Until)
	info.TableSummary = v.summary(req.Topic, status)
	if status.MetadataKey != "" {
		recorded, err := s.Store.BucketLocation(ctx)
		if err != nil {
			return nil, err
		}
		url := buckets.RouteOf(recorded, s.Config.BucketURL).Read
		info.Location = string(buckets.TableLocation(url)) + status.Prefix()
	}
	if address, err := glue.ParseURL(s.Config.TableGlueURL, s.Config.BucketURL); err == nil {
		info.Glue = address.Database + "." + glue.TableName(req.Topic, req.Latest)
	}
	order := v.topics[req.Topic].Config.Table.SortOrder
	if _, err := datafile.ParseOrder(status.Schema, order); err != nil && status.Rows > 0 {
		status.Errors = append(status.Errors, table.JobError{Job: "sort", At: status.CommittedAt,
			Message: fmt.Sprintf("%v, so merges leave it out: correct %s", err, config.TableSortOrder)})
	}
	if status.LackingRows > 0 && v.topics[req.Topic].Config.Table.Compacted {
		status.Errors = append(status.Errors, table.JobError{Job: "repair", At: status.CommittedAt,
			Message: fmt.Sprintf("up to %d tombstones were in lost files, so deleted keys may be back if the topic's "+
				"partitions or its keys' schema have changed. Delete such keys again. To end this warning: "+
				"varve table rebuild %s --latest --drop-rows %[1]d", status.LackingRows, req.Topic)})
	}
	info.addDetails(status.Status, who.May(kmsg.ACLOperationRead, TopicResource(req.Topic)))
	return info, nil
}

// RebuildTable returns while the brokers convert a topic again. The result replaces its table when complete. It needs
// DESCRIBE and ALTER_CONFIGS on the topic, which also allow switching the table off and on.
func (s *Service) RebuildTable(ctx context.Context, who Caller, req RebuildTableRequest,
	_ Progress) (none TableSummary, _ error) {
	if err := requireOnTopic(who, req.Topic, kmsg.ACLOperationAlterConfigs); err != nil {
		return none, err
	}
	v, status, err := s.findTable(ctx, who, req.Topic, req.Latest)
	if err != nil {
		return none, err
	}
	err = v.rebuild(ctx, req, status)
	who.Audit(kmsg.ACLOperationAlterConfigs, TopicResource(req.Topic), "a rebuild of its table", err)
	if table.IsRefusal(err) {
		return none, errors.New("the table is being created or repaired: try again in a moment")
	} else if err != nil {
		return none, err
	}
	status, err = v.status(ctx, req.Topic, status.Latest)
	return v.summary(req.Topic, status), err
}

func (v *tablesView) rebuild(ctx context.Context, req RebuildTableRequest, status tableStatus) error {
	store, settings := v.Store.Tables(), v.topics[req.Topic].Config.Table
	t, tooOld := cmp.Or(status.successor, &status.Status).Table, v.image.CheckLevel(feature.TableRebuilds)
	t.Decoding, t.MayLack = work.Decoding(settings), max(req.DropRows, 0)
	switch {
	case req.Cancel && !t.Successor:
		return errors.New("there is no rebuild to cancel")
	case req.Cancel && t.Decoding != status.Decoding:
		return errors.New("the rebuild follows a change of the topic's settings: undo that to cancel it")
	case req.Cancel:
		return store.Drop(ctx, t)
	case t.Successor && req.DropRows > 0:
		return store.SaveMaintenance(ctx, t)
	case tooOld != nil && settings.Compacted && req.DropRows < status.Rows:
		return fmt.Errorf("compaction may have removed any of the table's rows from the log. Accept that with "+
			"--drop-rows %d, or let the brokers count them: %w", status.Rows, tooOld)
	case t.Successor || tooOld != nil:
		return store.Reset(ctx, t, min(settings.SnapshotRetention, rebuildGrace))
	}
	t.Successor, t.Legacy = true, false
	_, err := store.Create(ctx, t)
	return err
}

// A tablesView is the metadata of one call.
type tablesView struct {
	*Service
	image  *metadata.Image
	prices cost.Prices
	topics map[string]work.Topic
}

func (s *Service) viewTables(ctx context.Context) (*tablesView, error) {
	im, err := s.Store.Snapshot(ctx)
	if err != nil {
		return nil, err
	}
	if s.Config.BucketURL == "" {
		return nil, fmt.Errorf("%w: %w", ErrNoTable, errNoBucket)
	}
	v := &tablesView{Service: s, image: im, topics: map[string]work.Topic{}}
	settings := clusterconfig.Of(s.Config, im)
	for _, t := range work.Topics(im, settings) {
		if t.IsVisible() {
			v.topics[t.Name] = t
		}
	}
	_, v.prices, err = buckets.CurrentPrices(ctx, s.Store, settings)
	return v, err
}

// monthlyCost returns the price of a table whose topic gets no records, and some in every commit interval.
func (v *tablesView) monthlyCost(topic work.Topic, s table.Status) (idle, busy *float64) {
	leaders := map[metadata.BrokerID]bool{}
	for _, p := range topic.Partitions {
		leaders[p.Leader] = true
	}
	bill := v.prices.Table(s.StoredBytes, topic.Config.Table.CommitInterval, len(leaders))
	return onlyIf(!math.IsNaN(bill.Storage), bill.Storage), onlyIf(!math.IsNaN(bill.Total()), bill.Total())
}

func (s *Service) findTable(ctx context.Context, who Caller, name string,
	latest bool) (v *tablesView, st tableStatus, err error) {
	if err := requireOnTopic(who, name, kmsg.ACLOperationDescribe); err != nil {
		return nil, st, err
	}
	setting := config.TableEnable
	if latest {
		setting = config.TableLatest
	}
	switch v, err = s.viewTables(ctx); {
	case err != nil:
	case !v.image.ByName[name].IsVisible():
		err = fmt.Errorf("%w and no topic %q: give a TOPIC of varve table list", ErrNoTable, name)
	case v.topics[name].Topic == nil || latest && !v.topics[name].Config.Table.Latest:
		err = fmt.Errorf("%w of topic %s: varve topic alter-config %[2]s --set %s=true", ErrNoTable, name, setting)
	default:
		st, err = v.status(ctx, name, latest || !v.topics[name].Config.Table.Enabled)
	}
	return v, st, err
}

// A tableStatus includes the errors and the stored bytes of the table's successor.
type tableStatus struct {
	table.Status
	successor *table.Status // nil: none
}

// status returns an empty one for a table that no broker has created yet.
func (v *tablesView) status(ctx context.Context, name string, latest bool) (s tableStatus, err error) {
	like := table.Table{Topic: v.topics[name].ID, Latest: latest}
	if s.Status, err = v.Store.Tables().Status(ctx, like); errors.Is(err, table.ErrNotFound) {
		return tableStatus{Status: table.Status{Table: like, Cause: table.CauseUnknown}}, nil
	}
	if v.Config.TableGlueURL == "" { // no job is left to clear its last error
		s.Errors = slices.DeleteFunc(s.Errors, isPublishError)
	}
	if err != nil || !s.HasSuccessor {
		return s, err
	}

	like.Successor = true
	next, err := v.Store.Tables().Status(ctx, like)
	if errors.Is(err, table.ErrNotFound) { // it has just taken over
		return v.status(ctx, name, latest)
	}
	s.successor, s.Errors, s.StoredBytes = &next, append(s.Errors, next.Errors...), s.StoredBytes+next.StoredBytes
	return s, err
}

// stableOffsets completes known, for each topic, with the last stable offsets of the partitions whose leaders respond.
func (v *tablesView) stableOffsets(ctx context.Context, known map[int32]int64,
	topics ...string) map[string]map[int32]int64 {
	offsets := map[string]map[int32]int64{}
	var unknown []metadata.TopicPartition
	for _, name := range topics {
		offsets[name] = map[int32]int64{}
		for p := range int32(len(v.topics[name].Partitions)) {
			if offset, found := known[p]; found {
				offsets[name][p] = offset
			} else {
				unknown = append(unknown, metadata.TopicPartition{TopicID: v.topics[name].ID, Partition: p})
			}
		}
	}
	ask, end := v.Ask.orAsBroker(v.Config, v.image)
	defer end()
	ctx, cancel := context.WithTimeout(ctx, leadersTimeout)
	defer cancel()
	ends, _ := kafkaops.StableOffsets(ctx, kafkaops.PeerLeaders(ask), v.image, unknown) // the others stay unknown
	for tp, offset := range ends {
		offsets[v.image.Topics[tp.TopicID].Name][tp.Partition] = offset
	}
	return offsets
}

// catchUp adds the offsets below until that the leaders have not reported yet to the lag of s. It returns
// TableInfo.Pending.
func catchUp(s *table.Status, topic *metadata.Topic, until map[int32]int64) *int64 {
	var pending int64
	for i := range s.Partitions {
		p := &s.Partitions[i]
		end, responded := until[p.Partition]
		if !responded { // the last report of a hung leader looks current
			if p.Cause != table.CauseNoLeader {
				p.Cause = table.CauseUnknown
			}
			p.Known, s.Known, s.Cause = false, false, p.Cause
			continue
		}
		if newer := end - max(topic.Partitions[i].LogStartOffset+p.Offsets, p.VisibleEnd); newer > 0 {
			p.Lag, p.Cause = p.Lag+newer, cmp.Or(p.Cause, table.CauseCommit)
			s.Lag, s.Cause = s.Lag+newer, cmp.Or(s.Cause, table.CauseCommit)
			s.Offsets += newer
		}
		pending += max(min(end-p.VisibleEnd, p.Lag-table.Count(table.OfPartition(s.Gaps, p.Partition))), 0)
	}
	return onlyIf(len(until) > 0 && len(until) == len(s.Partitions), pending)
}
