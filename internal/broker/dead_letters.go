package broker

import (
	"fmt"
	"time"

	"varve/internal/base/logging"
	"varve/internal/protocol/peerclient"
	"varve/internal/share/deadletter"
	"varve/metadata"
	"varve/replica/transport"
)

// wireDeadLetters builds the writer of dead letters. It has its own connections, so that a slow dead-letter
// topic delays no transaction.
func (b *broker) wireDeadLetters(self metadata.BrokerID) {
	b.letterPeers = &peers{self: self,
		others: transport.NewPeers(b.dialer, fmt.Sprintf("varve-%d-dead-letters", self), b.publisher.Image)}
	b.deadLetters = deadletter.NewWriter(deadletter.Config{
		Image:      b.clientImage,
		Broker:     b.current,
		Producer:   &peerclient.Client{Self: self, Image: b.clientImage, Ask: b.letterPeers.Ask},
		NoteCopies: b.store.NoteDeadLetterCopies,
		Memory:     b.memory,
		Now:        time.Now,
		Logger:     b.logOf(logging.Coordinator),
		Registerer: b.reg,
	})
}
