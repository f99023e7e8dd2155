package server

import (
	"bytes"
	"log/slog"
	"maps"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/config/feature"
	"varve/metadata"
)

// TestTransactionsWaitForTheUpgrade: no transaction begins while one of three live brokers is old,
// whoever coordinates it. Groups and other producers go on.
func TestTransactionsWaitForTheUpgrade(t *testing.T) {
	var im metadata.Image
	var book bytes.Buffer
	s, _ := groupServer(t, func(cfg *Config) {
		im = *cfg.Image()
		im.Brokers = maps.Clone(im.Brokers)
		im.Brokers[2] = &metadata.Broker{ID: 2, Endpoints: endpointsAt("two.test", 9092)}
		im.Brokers[3] = &metadata.Broker{ID: 3, Host: "three.test", Port: 9092}
		cfg.Image = func() *metadata.Image { return &im }
		cfg.Logger = slog.New(slog.NewTextHandler(&book, nil))
	})

	check := func(when string, want error) {
		t.Helper()
		for keyType, want := range map[int8]error{groupKey: nil, transactionKey: want} {
			find := kmsg.NewPtrFindCoordinatorRequest()
			find.CoordinatorType = keyType
			found := s.findCoordinator(&im, localRequest(find), "payments")
			checkCode(t, when+": FindCoordinator", found.ErrorCode, want, nil)
		}
		checkCode(t, when+": InitProducerId", initTransactional(t, s, "payments", 60_000, 5).ErrorCode, want, nil)

		idempotent := inner[*kmsg.InitProducerIDResponse](t, s, kmsg.NewPtrInitProducerIDRequest(), 5)
		checkCode(t, when+": a producer without transactions", idempotent.ErrorCode, nil, nil)
	}

	check("with an old broker", kerr.CoordinatorNotAvailable)
	check("still", kerr.CoordinatorNotAvailable)
	if told := strings.Count(book.String(), "transactions wait for the upgrade"); told != 1 {
		t.Errorf("the log tells it %d times", told)
	}

	im.Brokers[3] = &metadata.Broker{ID: 3, Endpoints: endpointsAt("three.test", 9092)}
	check("after the upgrade", nil)

	// A cluster that came from the first release can go back to it until its level is raised.
	im.Brokers = map[metadata.BrokerID]*metadata.Broker{1: im.Brokers[1]}
	im.BrokerConfigs = map[metadata.BrokerID]map[string]string{-2: {feature.Name: "1"}}
	check("before the level is raised", kerr.CoordinatorNotAvailable)
}
