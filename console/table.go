package console

import (
	"cmp"
	"errors"
	"math"
	"slices"

	"varve/internal/admin"
	"varve/internal/httpapi"
	"varve/internal/table/snippet"
)

type tablePage struct {
	Table               *admin.TableInfo // nil: the topic has none
	CanAlter, HasBucket bool
	Lagging             []admin.TablePartition // with those of unknown lag
	Pager               pager

	Engines                  []string
	Engine, Snippet, Mistake string
}

// Lag returns a lag for count.
func (tablePage) Lag(lag *int64) int64 { return *cmp.Or(lag, new(int64(unknown))) }

// Percent rounds down, so that only a complete table has 100.
func (tablePage) Percent(progress float64) float64 { return math.Floor(progress*1000) / 10 }

// table shows what `varve table describe` and `varve table connect` do.
func (v *visit) table() error {
	if _, err := v.topic(); err != nil {
		return err
	}
	topic := v.r.PathValue("topic")
	info, _, err := runAdmin(v, httpapi.DescribeTable, admin.TableRequest{Topic: topic})
	if err != nil && !errors.Is(err, errNoTable) {
		return err
	}
	page := tablePage{Table: info, CanAlter: v.may(toAlterConfigs, onTopic(topic)),
		HasBucket: v.console.cfg.Tier != nil, Engines: snippet.Engines}
	if info != nil {
		lagging := slices.DeleteFunc(info.Partitions, func(p admin.TablePartition) bool { return page.Lag(p.Lag) == 0 })
		page.Lagging, page.Pager = paged(v, lagging, rowsPerPage)
		page.Engine = cmp.Or(v.text("engine"), snippet.Engines[0])
		target := snippet.Target{URL: httpapi.Origin(v.r).String(), User: v.person.User}
		if page.Snippet, err = snippet.For(page.Engine, target); err != nil {
			page.Mistake = err.Error()
		}
	}
	return v.show("table", "topics", topic, page)
}

func (v *visit) confirmRebuildTable() error {
	if _, err := v.topic(toAlterConfigs); err != nil {
		return err
	}
	topic := v.r.PathValue("topic")
	info, _, err := runAdmin(v, httpapi.DescribeTable, admin.TableRequest{Topic: topic})
	if err != nil {
		return err
	}
	return v.show("rebuild-table", "topics", topic, info)
}

func (v *visit) rebuildTable() error {
	topic := v.r.PathValue("topic")
	if _, _, err := runAdmin(v, httpapi.RebuildTable, admin.RebuildTableRequest{Topic: topic}); err != nil {
		return err
	}
	return v.redirect(link("topics/"+topic+"/table", "done", "rebuild"))
}
