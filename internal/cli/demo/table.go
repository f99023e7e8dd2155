package demo

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"varve/internal/admin"
	"varve/internal/cli/table"
	"varve/testdata/flights"
)

// tableTopic has a fixed name, so that queries can be pasted.
const tableTopic = "flights"

// value returns the event's CSV line, or JSON for a table. The data set's texts need no escapes.
func (d *demo) value(e flights.Event) []byte {
	if !d.table {
		return []byte(e.Line)
	}
	f := strings.Split(e.Line, ",")
	orNull := func(format, text string) string {
		if text == "" || text == "NA" {
			return "null"
		}
		return fmt.Sprintf(format, text)
	}
	return fmt.Appendf(nil,
		`{"scheduled":%q,"carrier":%q,"flight":%s,"tailnum":%s,"origin":%q,"dest":%q,"dep_delay":%s,"arr_delay":%s}`,
		e.Time.Format(time.RFC3339), f[2], f[3], orNull("%q", f[4]), f[5], f[6], orNull("%s", f[7]), orNull("%s", f[8]))
}

// makeTable enables the topic's table, waits until it has the history, and returns its size in bytes.
func (d *demo) makeTable(ctx context.Context) (int64, error) {
	cluster, err := d.Resolve(ctx)
	if err != nil {
		return 0, err
	}
	broker, err := cluster.AdminAPI(ctx)
	if err != nil {
		return 0, err
	}

	fmt.Fprintln(d.out, "converting the history into a table")
	altered, err := d.adm.AlterTopicConfigs(ctx, []kadm.AlterConfig{
		{Name: "varve.table.enable", Value: new("true")},
		{Name: "varve.table.json.infer", Value: new("true")},
	}, d.topic)
	if err != nil {
		return 0, err
	}
	for _, a := range altered {
		if a.Err != nil {
			return 0, fmt.Errorf("%w %s", a.Err, a.ErrMessage)
		}
	}

	info, err := table.Wait(ctx, broker, admin.TableRequest{Topic: d.topic}, d.out)
	if err != nil {
		return 0, err
	}
	if info.Rows != int64(d.source.records) || info.BadRows > 0 {
		return 0, fmt.Errorf("%d records gave %d rows, %d of them bad", d.source.records, info.Rows, info.BadRows)
	}
	return info.Bytes, nil
}
