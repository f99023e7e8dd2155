package console

import (
	"time"

	"varve/internal/admin"
	"varve/internal/cluster/mirrorstate"
	"varve/internal/httpapi"
	"varve/internal/mirror"
)

type mirrorView struct {
	mirror.Status
	Chart   lagChart
	Unknown int // samples that the Chart lacks
}

// mirrors shows what `varve mirror status` does, and the lag of the last day.
func (v *visit) mirrors() error {
	all, _, err := runAdmin(v, httpapi.Mirrors, admin.MirrorsRequest{History: true})
	if err != nil {
		return err
	}
	var page []mirrorView
	for _, s := range all {
		var known []lagSample
		for _, sample := range append(s.History, mirrorstate.Sample{At: time.Now(), Lag: s.Lag}) {
			if sample.Lag != nil {
				known = append(known, lagSample{sample.At, *sample.Lag})
			}
		}
		page = append(page, mirrorView{s, chartOf(known), len(s.History) + 1 - len(known)})
	}
	return v.show("mirrors", "mirrors", "Mirrors", page)
}
