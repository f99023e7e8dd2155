package movein

import (
	"context"
	"slices"

	consequences "varve/internal/base/plan"
	"varve/internal/base/textfmt"
	"varve/internal/store/postgres"
	"varve/metadata"
)

// approveDiscard returns nil if these copies may be given up.
func (m *Move) approveDiscard(ctx context.Context, copies []postgres.IncomingTopic) error {
	cohorts, err := m.Store.SegmentCohorts(ctx)
	if err != nil {
		return err
	}

	var p consequences.Plan
	for _, t := range copies {
		var bytes float64
		for _, c := range cohorts[t.ID] {
			bytes += c.LogBytes
		}
		p.Remove("the unfinished copy of topic %s, with %s of records", t.Name, textfmt.Bytes(int64(bytes)))
	}
	return m.approve(p)
}

// approveACLs returns nil if --finish may add these ACLs. Those that deny also apply to Varve's own topics.
func (m *Move) approveACLs(added []metadata.ACL) error {
	denials := slices.DeleteFunc(slices.Clone(added), func(a metadata.ACL) bool { return a.Allow })

	var p consequences.Plan
	for _, acl := range describeACLs(denials) {
		p.Remove("access, by Kafka's ACL for %s", acl)
	}
	return m.approve(p)
}

func (m *Move) approve(p consequences.Plan) error {
	if m.Approve == nil {
		return nil
	}
	return m.Approve(p)
}
