package server

import (
	"context"
	"log/slog"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/base/logging"
)

const loggerResource = kmsg.ConfigResourceTypeBrokerLogger

func newLevels() *logging.Levels { return logging.LevelsOf(logging.New(slog.DiscardHandler)) }

// TestLoggersAreChangedWithoutPostgres: a room gets its own level, and then follows root again.
func TestLoggersAreChangedWithoutPostgres(t *testing.T) {
	_, addr := startServer(t, Config{Levels: newLevels(), Refresh: func(context.Context) error {
		t.Error("a change of levels waits for Postgres")
		return nil
	}})
	p := dial(t, addr)
	hasLevel := func(logger, want string) {
		t.Helper()
		got, code := describeConfigs(p, loggerResource, "1", logger)
		if c := got[logger]; code != 0 || len(got) != 1 || *c.Value != want ||
			c.Source != kmsg.ConfigSourceDynamicBrokerLoggerConfig {
			t.Errorf("%s: code %d, %+v; want %s", logger, code, got, want)
		}
	}

	hasLevel("root", "INFO")
	alterConfigs(p, loggerResource, "1", configOp{"tiering", opSet, new("TRACE")}, configOp{"root", opSet, new("WARN")})
	hasLevel("tiering", "TRACE")
	hasLevel("replica", "WARN")
	alterConfigs(p, loggerResource, "1", configOp{"tiering", opDelete, nil})
	hasLevel("tiering", "WARN")
}

// TestChangesOfLoggersThatChangeNothing: one mistake refuses all operations of its resource.
func TestChangesOfLoggersThatChangeNothing(t *testing.T) {
	levels := newLevels()
	_, addr := startServer(t, Config{Levels: levels})
	p := dial(t, addr)
	good := configOp{"replica", opSet, new("DEBUG")}

	for want, mistakes := range map[*kerr.Error][]configOp{
		kerr.InvalidConfig: {{"kafka", opSet, new("INFO")}, {"kafka", opDelete, nil}, {"root", opSet, new("debug")}},
		kerr.InvalidRequest: {good, {"root", opDelete, nil}, {"root", opSet, nil}, {"root", opAppend, new("INFO")},
			{"root", opSubtract, new("INFO")}, {"root", 9, new("INFO")}},
	} {
		for _, mistake := range mistakes {
			if code := alterConfigs(p, loggerResource, "1", good, mistake); code != want.Code {
				t.Errorf("%+v: code %d, want %s", mistake, code, want.Message)
			}
		}
	}
	for _, broker := range []string{"", "2", "one"} {
		if code := alterConfigs(p, loggerResource, broker, good); code != kerr.InvalidRequest.Code {
			t.Errorf("broker %q: code %d", broker, code)
		}
	}

	trial := kmsg.NewPtrIncrementalAlterConfigsRequest()
	trial.ValidateOnly = true
	trial.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: loggerResource, ResourceName: "1",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: good.name, Value: good.value}}}}
	if code := ask[*kmsg.IncrementalAlterConfigsResponse](p, trial, 1).Resources[0].ErrorCode; code != 0 {
		t.Errorf("a trial: code %d", code)
	}

	_, guarded := startServer(t, Config{Levels: levels, Authorizer: nobodyMay{toDescribeConfigs, theCluster}})
	if code := alterConfigs(dial(t, guarded), loggerResource, "1", good); code != kerr.ClusterAuthorizationFailed.Code {
		t.Errorf("with the right to describe only: code %d", code)
	}
	if level := levels.Of(logging.Replica); level != "INFO" {
		t.Errorf("the level is %s", level)
	}
}
