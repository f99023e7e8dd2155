package movein

// What the operator does after a run that has succeeded.
const (
	nextPass   = "pass"   // repeat the command
	nextFinish = "finish" // stop the clients, and repeat it with --finish
	nextSwitch = "switch" // start the clients with Varve
)

// A Result is what programs are told of a run. After an error it has what was done until then.
type Result struct {
	DryRun      bool          `json:"dry_run"`
	Topics      []TopicResult `json:"topics"`       // that no earlier run has made
	MovedBefore int           `json:"moved_before"` // topics that earlier runs have made
	LeftOut     []string      `json:"left_out"`     // topics that begin with __, and are copied only by name
	Discarded   []string      `json:"discarded"`    // topics whose copies are given up, or would be
	// DeletedSince are the topics that an earlier run has made, and that Varve no longer has.
	DeletedSince []string `json:"deleted_since,omitempty"`
	// Incomplete says why Kafka may have topics or groups that the run does not see.
	Incomplete string `json:"incomplete,omitempty"`

	CopiedOffsets int64 `json:"copied_offsets"`
	CopiedBytes   int64 `json:"copied_bytes"`
	// OffsetsBehind is nil unless the run has asked Kafka after its pass.
	OffsetsBehind *int64 `json:"offsets_behind"`
	// Groups and ACLs count what the run that finishes copies. Groups is nil unless they were read.
	Groups *int `json:"groups"`
	ACLs   int  `json:"acls"`
	// ACLsToAdd names those ACLs. ACLsDeletedSince are left out: an earlier run has copied them.
	ACLsToAdd        []string `json:"acls_to_add,omitempty"`
	ACLsDeletedSince []string `json:"acls_deleted_since,omitempty"`
	// ShareGroups are those of Kafka. They are not copied.
	ShareGroups []string `json:"share_groups_left_out,omitempty"`

	Next  string `json:"next"` // pass, finish or switch; empty: the run gives no advice
	Error string `json:"error,omitempty"`
}

// A TopicResult is a topic of a Result.
type TopicResult struct {
	Name          string   `json:"name"`
	Partitions    int      `json:"partitions"`
	Replicas      int      `json:"replicas"`
	Cleanup       string   `json:"cleanup_policy"`
	OffsetsToCopy int64    `json:"offsets_to_copy"` // when the run began
	Notes         []string `json:"notes"`
	Made          bool     `json:"made"` // clients of Varve see the topic
}

// Result returns what Run has done. The caller sets Error. It must not be called while Run runs.
func (m *Move) Result() Result {
	r := m.result
	r.DryRun = m.DryRun
	r.CopiedOffsets = m.progress.offsets.Load()
	r.CopiedBytes = m.progress.bytes.Load()

	// JSON has lists, even if they are empty.
	r.Topics = append([]TopicResult{}, r.Topics...)
	r.LeftOut = append([]string{}, r.LeftOut...)
	r.Discarded = append([]string{}, r.Discarded...)
	return r
}

// notePlan enters a plan into the result, with the topics in the plan's order.
func (m *Move) notePlan(p *plan) {
	m.result.MovedBefore = len(p.moved)
	if len(p.topics) > 0 {
		m.noteACLs(p)
	}
	for _, t := range p.topics {
		m.result.Topics = append(m.result.Topics, TopicResult{Name: t.name, Partitions: len(t.partitions),
			Replicas: t.replicas, Cleanup: t.settings["cleanup.policy"], OffsetsToCopy: t.behind(),
			Notes: append([]string{}, t.notes...)})
	}
}

func (m *Move) noteACLs(p *plan) {
	m.result.ACLs = len(p.access.Added)
	m.result.ACLsToAdd = describeACLs(p.access.Added)
	m.result.ACLsDeletedSince = describeACLs(p.access.Deleted)
}
