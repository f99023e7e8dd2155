package connect

import (
	"context"
	"sync"
	"time"

	"varve/internal/admin"
	"varve/internal/client/kafkaops"
	"varve/internal/httpapi"
)

// Index returns the brokers' index of keys and times. It looks for their HTTP port once, at its first use.
func (f *Flags) Index() kafkaops.Index {
	if f.reading != nil {
		return admin.NewIndex(f.reading.source.Candidates)
	}

	var once sync.Once
	var api Admin
	var noAPI error
	return admin.NewIndex(func(ctx context.Context, req admin.CandidatesRequest) (*admin.CandidatesPage, error) {
		ctx, cancel := context.WithTimeout(ctx, indexTimeout)
		defer cancel()
		once.Do(func() {
			var c *Cluster
			if c, noAPI = f.Resolve(ctx); noAPI == nil {
				api, noAPI = c.AdminAPI(ctx)
			}
		})
		if noAPI != nil {
			return nil, noAPI
		}
		return Do(ctx, api, httpapi.Candidates, req)
	})
}

// indexTimeout bounds one look-up.
const indexTimeout = 30 * time.Second
