package server

import (
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/base/logging"
	"varve/internal/protocol/kafkaerr"
)

// The levels of loggers are a resource of DescribeConfigs and IncrementalAlterConfigs (KIP-412).
// Each broker has its own, in memory only. The refusals are those of Kafka's RuntimeLoggerManager.

// describeLoggers lists the loggers of this broker with their levels. No names: all.
func (s *Server) describeLoggers(broker string, names []string) ([]describedConfig, error) {
	if broker == "" {
		return nil, kafkaerr.New(kerr.InvalidRequest, "Broker id must not be empty")
	}
	if _, err := s.brokerResource(broker); err != nil {
		return nil, err
	}

	var loggers []describedConfig
	for _, name := range s.loggerNames() {
		if len(names) > 0 && !slices.Contains(names, string(name)) {
			continue
		}
		c := kmsg.NewDescribeConfigsResponseResourceConfig()
		c.Name = string(name)
		c.Value = new(string(s.cfg.Levels.Of(name)))
		c.Source = kmsg.ConfigSourceDynamicBrokerLoggerConfig
		loggers = append(loggers, c)
	}
	return loggers, nil
}

// loggerNames returns the loggers whose levels clients may see and change.
func (s *Server) loggerNames() []logging.Name {
	if s.cfg.Levels == nil {
		return nil
	}
	return logging.Names()
}

// editLoggers applies the operations to the loggers of this broker: all of them or none.
func (s *Server) editLoggers(broker string, ops []kmsg.IncrementalAlterConfigsRequestResourceConfig,
	validateOnly bool) error {
	id, err := strconv.ParseInt(broker, 10, 32)
	if err != nil {
		return kafkaerr.New(kerr.InvalidRequest, "Node id must be an integer, but it is: %s", broker)
	}
	if id != int64(s.cfg.Self) {
		return kafkaerr.New(kerr.InvalidRequest, "Unexpected node id. Expected %d, but received %d", s.cfg.Self, id)
	}
	if err := checkLoggerOps(ops, s.loggerNames()); err != nil || validateOnly {
		return err
	}

	for _, op := range ops {
		if op.Op == kmsg.IncrementalAlterConfigOpDelete {
			s.cfg.Levels.Unset(logging.Name(op.Name))
		} else {
			s.cfg.Levels.Set(logging.Name(op.Name), logging.Level(*op.Value))
		}
	}
	return nil
}

// checkLoggerOps returns an error unless each operation sets or deletes the level of another one of
// loggers.
func checkLoggerOps(ops []kmsg.IncrementalAlterConfigsRequestResourceConfig, loggers []logging.Name) error {
	if err := checkEditedOnce(ops); err != nil {
		return err
	}

	for _, op := range ops {
		isDelete := op.Op == kmsg.IncrementalAlterConfigOpDelete
		switch name := logging.Name(op.Name); {
		case !isDelete && op.Value == nil:
			return kafkaerr.New(kerr.InvalidRequest, "Null value not supported for : %s", name)
		case !isDelete && op.Op != kmsg.IncrementalAlterConfigOpSet:
			return kafkaerr.New(kerr.InvalidRequest, "%s operation is not allowed for the BROKER_LOGGER resource",
				strings.ToUpper(op.Op.String()))
		case !slices.Contains(loggers, name):
			return kafkaerr.New(kerr.InvalidConfig, "Logger %s does not exist!", name)
		case isDelete && name == logging.Root:
			return kafkaerr.New(kerr.InvalidRequest, "Removing the log level of the root logger is not allowed")
		case !isDelete && !slices.Contains(logging.ValidLevels(), logging.Level(*op.Value)):
			return errNoSuchLevel(name, *op.Value)
		}
	}
	return nil
}

func errNoSuchLevel(logger logging.Name, level string) error {
	var valid []string
	for _, l := range logging.ValidLevels() {
		valid = append(valid, string(l))
	}
	return kafkaerr.New(kerr.InvalidConfig, "Cannot set the log level of %s to %s as it is not a supported log level. "+
		"Valid log levels are %s", logger, level, strings.Join(valid, ", "))
}

// altersOnlyLoggers returns true for a request that changes levels and nothing else. Such a request
// does not wait for Postgres, because operators want more lines just when Postgres is in trouble.
func altersOnlyLoggers(r kmsg.Request) bool {
	req, isAlter := r.(*kmsg.IncrementalAlterConfigsRequest)
	return isAlter && !slices.ContainsFunc(req.Resources, func(res kmsg.IncrementalAlterConfigsRequestResource) bool {
		return res.ResourceType != kmsg.ConfigResourceTypeBrokerLogger
	})
}
