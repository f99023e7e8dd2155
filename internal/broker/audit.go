package broker

import (
	"fmt"
	"net"
	"strconv"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/audit"
	"varve/internal/base/logging"
	"varve/internal/client/kafkaclient"
	"varve/server"
)

// openAudit opens the audit log, if the settings name one. The image must show the other brokers,
// because the log's client connects to them.
func (b *broker) openAudit() error {
	path := b.cfg.AuditLog
	topic := b.cfg.AuditTopic
	if path == "" && topic == "" {
		return nil
	}
	if topic != "" {
		if err := server.CheckTopicName(topic); err != nil {
			return fmt.Errorf("varve.audit.topic %q: %w", topic, err)
		}
	}

	var err error
	b.audit, err = audit.Open(audit.Config{Path: path, Topic: topic, Client: b.ownClient(),
		Logger: b.logOf(logging.Audit), Registerer: b.reg})
	return err
}

// ownClient returns the options of a client that reaches the cluster as this broker reaches others.
func (b *broker) ownClient() []kgo.Opt {
	var seeds []string
	for _, other := range b.publisher.Image().Brokers {
		if at, found := other.Endpoint(b.dialer.Listener); found {
			seeds = append(seeds, net.JoinHostPort(at.Host, strconv.Itoa(int(at.Port))))
		}
	}

	options := []kgo.Opt{kgo.ClientID(fmt.Sprintf("varve-%d-audit", b.cfg.NodeID)), kgo.SeedBrokers(seeds...)}
	if b.dialer.Login != nil {
		options = append(options, kgo.SASL(b.dialer.Login))
	}
	if b.dialer.TLS == nil {
		return options
	}
	return append(options, kafkaclient.DialOverTLS(b.dialer.TLS))
}

// auditor returns the audit log for the server, or nil if there is none. The console hears of
// the events first, and hands them on.
func (b *broker) auditor() server.Auditor {
	if b.refusals != nil {
		return b.refusals
	}
	if b.audit == nil {
		return nil // a nil pointer in the interface would be another value
	}
	return b.audit
}
