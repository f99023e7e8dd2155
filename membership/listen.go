package membership

import (
	"context"
	"time"

	"varve/internal/base/wait"
)

// reconnectPause is the mean pause before LISTEN is tried again.
const reconnectPause = time.Second

// listen hears announcements of changes, on one connection after the other, until ctx ends.
func (p *Publisher) listen(ctx context.Context) {
	for ctx.Err() == nil {
		err := p.listenOnce(ctx)
		if ctx.Err() == nil {
			p.outage.observe(err, time.Now())
		}
		wait.Sleep(ctx, jitter(reconnectPause))
	}
}

// listenOnce hears announcements until its connection ends.
func (p *Publisher) listenOnce(ctx context.Context) error {
	connection, end := context.WithCancel(ctx)
	defer end()
	p.hangUp.Store(&end)

	began := false
	err := p.source.Listen(connection, func(version int64) {
		p.outage.observe(nil, time.Now())

		// Nobody has heard what was announced before this connection began.
		if !began {
			began = true
			p.listening.Store(true)
			p.doubt.Store(true)
			signal(p.wake)
		}
		if version > p.announced.Load() { // only this goroutine stores
			p.announced.Store(version)
			signal(p.wake)
		}
	})

	p.listening.Store(false)

	// The next connection may lead to another server, where nobody can tell what has
	// changed since the last load.
	if began {
		p.doubt.Store(true)
	}
	return err
}

// checkListening ends the connection of LISTEN if the version that the last poll found has not been
// announced on it since. Such a connection is half open: the server has gone without a word.
func (p *Publisher) checkListening() {
	if !p.listening.Load() || p.polled <= p.announced.Load() {
		return
	}
	p.logger.Warn("a change of the metadata was not announced", "version", p.polled,
		"hint", "nothing to do: this broker listens on another connection")
	(*p.hangUp.Load())()
}
