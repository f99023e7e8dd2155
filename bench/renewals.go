package main

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"varve/internal/base/vfs"
)

const aboutRenewals = "10 MB/s in batches of 16 KiB over 8 partitions, beside 10,000 connections that have logged in " +
	"by OAUTHBEARER (RS256, keys from a local server). Turns of 250 ms alternate: in quiet ones these connections " +
	"are idle; in the others 42 a second show a new token, as if each did so every 4 minutes, at 80 % of a token's " +
	"life of 5. \"p99 of a turn\" is the median turn's, and its \"% of quiet\" the median pair's; \"p99 of all\" is " +
	"that of all requests of such turns. Before that, 16 clients connect, log in by SCRAM-SHA-512 and leave, " +
	"without a pause. A broker gives connections half of its limit of open files: below a limit of 20,020 there " +
	"are fewer than 10,000, which together renew as often"

const (
	renewingConnections = 10_000
	tokenLifetime       = 5 * time.Minute
	renewEvery          = tokenLifetime * 8 / 10 // Kafka's sasl.login.refresh.window.factor is 0.8
	renewalPause        = renewEvery / renewingConnections

	loginWorkers     = 16
	spareConnections = 10 // that the broker needs for the producers
)

// renewals measures what it costs others that many clients log in again and again (KIP-368).
func renewals(r *run) (figures, error) {
	if err := createTopic(r.addr, "bench", 8, r.system.topic); err != nil {
		return nil, err
	}
	logins, err := loginsPerSecond(r.login, r.length/5)
	if err != nil {
		return nil, err
	}

	// A signature takes a millisecond, and a real provider makes it on another machine. So all
	// tokens are signed now. Whatever -length says, none expires during the run.
	turns := 2 * max(1, int(r.length*5/4/shortTurn))
	length := time.Duration(turns) * shortTurn
	tokens, err := r.provider.sign(1+int(length/renewalPause)/2+turns, tokenLifetime+2*length)
	if err != nil {
		return nil, err
	}

	// The broker has inherited this process's limit of open files.
	conns := make([]*client, min(renewingConnections, vfs.MaxOpenFiles()/2-spareConnections))
	defer hangUp(conns)
	if err := connectAll(conns, r.login, tokens[0]); err != nil {
		return nil, err
	}

	producers := alone(r.data(), 8)
	batch := newBatch(smallBatch)
	if _, err := paced(producers, "bench", 10e6, batch, r.length/10); err != nil {
		return nil, err
	}

	// The producers know nothing of turns: a request belongs to the turn in which it was due.
	start := time.Now().Add(connectTime)
	var g errgroup.Group
	g.Go(func() error { return renew(conns, tokens[1:], start, length) })
	requests, err := pacedFrom(start, producers, "bench", 10e6, batch, length)
	if err := errors.Join(err, g.Wait()); err != nil {
		return nil, err
	}

	f := compareTurns(requests, turns, "renewing")
	f["SCRAM logins/s"] = logins
	f["connections"] = float64(len(conns))
	return f, nil
}

// loginsPerSecond has clients connect, log in by SCRAM and leave, as fast as they can.
func loginsPerSecond(addr string, length time.Duration) (float64, error) {
	var logins atomic.Int64
	var g errgroup.Group
	began := time.Now()
	for range loginWorkers {
		g.Go(func() error {
			for time.Since(began) < length {
				if err := logInOnce(addr); err != nil {
					return err
				}
				logins.Add(1)
			}
			return nil
		})
	}
	err := g.Wait()
	return float64(logins.Load()) / time.Since(began).Seconds(), err
}

// connectAll fills conns with connections that have logged in by the token. After an error, some
// are nil.
func connectAll(conns []*client, addr, token string) error {
	var g errgroup.Group
	g.SetLimit(loginWorkers)
	for i := range conns {
		g.Go(func() (err error) {
			conns[i], err = dialAndLogIn(addr, func(c *client) error { return c.logInByToken(token) })
			if err != nil {
				return fmt.Errorf("connection %d: %w", i+1, err)
			}
			return nil
		})
	}
	return g.Wait()
}

func hangUp(conns []*client) {
	for _, c := range conns {
		if c != nil {
			c.Close()
		}
	}
}

// renew has one connection after the other show a new token, in the turns of the renewing side.
func renew(conns []*client, tokens []string, start time.Time, length time.Duration) error {
	done := 0
	for due := time.Duration(0); due < length; due += renewalPause {
		if sideOf(int(due/shortTurn)) == quiet {
			continue
		}
		time.Sleep(time.Until(start.Add(due)))
		if err := conns[done%len(conns)].logInByToken(tokens[done]); err != nil {
			return err
		}
		done++
	}
	return nil
}
