package kube

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/config"
	"varve/metadata"
)

const (
	// drainsAnnotation on the release's ConfigMap tells the hook's drains from an operator's.
	drainsAnnotation = "varve/draining"
	// cancelTimeout is within the shortest grace period that the chart allows.
	cancelTimeout = 12 * time.Second
)

// Cluster is the Varve cluster of a release.
type Cluster interface {
	// Snapshot returns the metadata, and the settings that brokers have after the upgrade.
	Snapshot(ctx context.Context) (*metadata.Image, *config.Broker, error)
	// Drain returns nil once the brokers have no replicas. It refuses a drain that cannot finish.
	Drain(ctx context.Context, ids []metadata.BrokerID) error
	// CancelDrain lets a broker accept replicas again, if it is registered.
	CancelDrain(ctx context.Context, id metadata.BrokerID) error
}

// scaling is a change of the number of brokers. A broker's id is its pod's ordinal. The controller
// unregisters a drained broker after its pod has gone.
type scaling struct {
	*Hook
	current int
	claims  map[int]claim
	image   *metadata.Image     // nil: no broker leaves
	started []metadata.BrokerID // the drains of this run and of earlier ones
}

// leaves reports whether a broker is of this release, and has no pod after the upgrade. Kept claims
// and host names reveal those that kubectl scale has removed. With no replicas, all only stop.
func (s *scaling) leaves(id int) bool {
	_, hasClaim := s.claims[id]
	return s.Replicas > 0 && id >= s.Replicas && (id < s.current || hasClaim || s.hasPodName(id))
}

// hasPodName reports whether a broker is registered under the DNS name of a pod of this release.
func (s *scaling) hasPodName(id int) bool {
	if s.image == nil {
		return false
	}
	b := s.image.Brokers[metadata.BrokerID(id)]
	return b != nil && strings.HasPrefix(b.Host, fmt.Sprintf("%s-%d.%[1]s.%[3]s.svc.", s.StatefulSet, id, s.Namespace))
}

func (s *scaling) leaving() []metadata.BrokerID {
	if s.image == nil {
		return nil
	}
	ids := slices.Sorted(maps.Keys(s.image.Brokers))
	return slices.DeleteFunc(ids, func(id metadata.BrokerID) bool { return !s.leaves(int(id)) })
}

func (s *scaling) isInUse(id metadata.BrokerID) bool { return !s.image.Brokers[id].Draining }

// prepare cancels the drains of brokers that stay or return, and checks that the others may leave.
func (s *scaling) prepare(ctx context.Context) error {
	if err := s.load(ctx); err != nil {
		return err
	}
	if s.Replicas == s.current && len(s.started) == 0 && len(s.claims) > 0 &&
		!slices.ContainsFunc(slices.Collect(maps.Keys(s.claims)), s.leaves) {
		return nil
	}
	im, cfg, err := s.Cluster.Snapshot(ctx)
	if err != nil && s.Replicas < s.current {
		return fmt.Errorf("lowering replicas needs Postgres, and brokers that already run this image: %w", err)
	}
	if err != nil { // this upgrade removes no pod, and may be the one that migrates the schema
		s.printf("earlier drains are left to the next upgrade: %v", err)
		return nil
	}
	s.image = im

	for id, b := range im.Brokers {
		if b.Draining && int(id) < s.Replicas && (int(id) >= s.current || slices.Contains(s.started, id)) {
			if err := s.Cluster.CancelDrain(ctx, id); err != nil {
				return err
			}
		}
	}
	leaving := s.leaving()
	s.started = slices.DeleteFunc(s.started, func(id metadata.BrokerID) bool { return !slices.Contains(leaving, id) })
	if err := s.save(ctx); err != nil || len(leaving) == 0 {
		return err
	}
	if s.current == 0 {
		if last := leaving[len(leaving)-1]; slices.ContainsFunc(leaving, s.isInUse) {
			return fmt.Errorf("brokers %v cannot be drained while none runs: return to %d replicas first",
				leaving, last+1)
		}
		return nil
	}
	return s.checkDurability(im, cfg, leaving)
}

// drain empties the brokers that leave, and then calls recheck. If either fails, they stay in use.
func (s *scaling) drain(ctx context.Context, recheck func() error) error {
	if len(s.leaving()) == 0 || s.current == 0 {
		return nil
	}
	err := s.drainAll(ctx)
	if err == nil {
		err = recheck()
	}
	if err == nil {
		return nil
	}
	if ctx.Err() != nil {
		err = fmt.Errorf("brokers %v were not drained in time: raise hooks.timeoutSeconds and Helm's --timeout, or "+
			"run varve cluster drain first", s.leaving())
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cancelTimeout)
	defer cancel()
	for _, id := range s.started {
		if failed := s.Cluster.CancelDrain(ctx, id); failed != nil {
			return fmt.Errorf("%w; the drain lasts until the next upgrade or rollback: %w", err, failed)
		}
	}
	s.started = nil
	return errors.Join(err, s.save(ctx))
}

// drainAll repeats the drain if a broker that leaves has registered, or was unregistered, meanwhile.
func (s *scaling) drainAll(ctx context.Context) (err error) {
	for len(s.leaving()) > 0 {
		for _, id := range s.leaving() {
			if s.isInUse(id) && !slices.Contains(s.started, id) {
				s.started = append(s.started, id)
			}
		}
		if err := s.save(ctx); err != nil {
			return err
		}
		s.printf("draining brokers %v", s.leaving())
		failed := s.Cluster.Drain(ctx, s.leaving())
		if failed != nil && !errors.Is(failed, kerr.BrokerIDNotRegistered) {
			return failed
		}
		if s.image, _, err = s.Cluster.Snapshot(ctx); err != nil {
			return err
		}
		if failed == nil && !slices.ContainsFunc(s.leaving(), s.isInUse) {
			break
		}
	}
	return nil
}

func (s *scaling) load(ctx context.Context) error {
	var settings struct{ Metadata objectMeta }
	err := s.API.get(ctx, s.path("configmaps/"+s.StatefulSet), &settings)
	if text := settings.Metadata.Annotations[drainsAnnotation]; err == nil && text != "" {
		err = json.Unmarshal([]byte(text), &s.started)
	}
	if err != nil && !errors.Is(err, errNotFound) { // the upgrade restores a deleted ConfigMap
		return fmt.Errorf("annotation %s of the ConfigMap %s: %w", drainsAnnotation, s.StatefulSet, err)
	}
	return nil
}

func (s *scaling) save(ctx context.Context) error {
	annotations := object{drainsAnnotation: nil}
	if len(s.started) > 0 {
		text, _ := json.Marshal(s.started) // numbers always encode
		annotations[drainsAnnotation] = string(text)
	}
	err := s.API.patch(ctx, s.path("configmaps/"+s.StatefulSet), object{"metadata": object{"annotations": annotations}})
	if errors.Is(err, errNotFound) && len(s.started) == 0 {
		return nil
	}
	return err
}
