package mirror

import (
	"cmp"
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"varve/internal/protocol"
)

// A Probe is what a broker finds with its own client file.
type Probe struct{ Cluster, Problem string }

// ProbeSource connects to a source once.
func ProbeSource(ctx context.Context, dir, name string) Probe {
	c := connection{dir: dir, name: name}
	defer c.close()
	cluster, _, err := c.topics(ctx, []string{})
	return Probe{cluster, ProblemOf(err)}
}

// CheckSource makes sure that all live brokers reach the same other cluster, with the permissions that the link needs.
func (v *View) CheckSource(ctx context.Context) error {
	if v.SourceID == protocol.ClusterID(v.Image.ClusterID) {
		return fmt.Errorf("%s.properties leads to this very cluster", v.Link.Name)
	}
	var probes errgroup.Group
	for id := range v.Image.Brokers {
		if !v.Image.Live(id) {
			continue
		}
		probes.Go(func() error {
			req := &kmsg.WriteTxnMarkersRequest{Version: 2}
			protocol.MirrorProbe.Set(&req.UnknownTags, []byte(v.Link.Name))
			var found Probe
			resp, err := v.Ask(ctx, id, req)
			if err == nil {
				err = protocol.MirrorProbe.GetJSON(&resp.(*kmsg.WriteTxnMarkersResponse).UnknownTags, &found)
			}
			if problem := cmp.Or(ProblemOf(err), found.Problem); problem != "" {
				return fmt.Errorf("broker %d: %s", id, problem)
			} else if found.Cluster != v.Link.Cluster {
				return fmt.Errorf("on broker %d, %s.properties leads to cluster %q instead of %q", id, v.Link.Name,
					found.Cluster, v.Link.Cluster)
			}
			return nil
		})
	}
	err := probes.Wait()
	if err == nil && v.Link.ACLs {
		if _, err = v.Source.ACLs(ctx); err != nil {
			err = fmt.Errorf("reading the source's ACLs, which takes Describe on its cluster: %w", err)
		}
	}
	return err
}
