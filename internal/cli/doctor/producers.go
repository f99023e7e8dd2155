package doctor

import (
	"context"
	"strings"

	"varve/internal/admin"
	"varve/internal/admin/health"
	"varve/internal/base/textfmt"
)

// checkProducers asks the brokers whom replication through the bucket holds back. Without such topics it says nothing.
func (d *doctor) checkProducers(ctx context.Context) []Diagnosis {
	im, err := d.image()
	if err != nil || health.CountViaBucket(im) == 0 { // checkTopics reports the error
		return nil
	}
	names, err := admin.SlowProducers(ctx, d.config(), im)
	found := Diagnosis{Subject: "producers", Status: DiagnosisWarning, See: "docs/replication.md#set-up-producers"}
	switch {
	case len(names) > 0:
		found.Found = "five small requests at a time wait for the bucket: " + strings.Join(names, ", ")
		found.Why = "such a producer sends about 15 requests a second to a broker, however many records it has"
		found.Do = "give it larger batches: docs/replication.md has the settings for each client"
	case err != nil:
		found.Found = "not looked at: " + textfmt.OneLine(err)
		found.Why, found.Do = "the bucket's latency may hold some back", "run this command again while all brokers run"
	default:
		found.Status, found.Found, found.See = DiagnosisOK, "none has kept five small requests waiting lately", ""
	}
	return []Diagnosis{found}
}
