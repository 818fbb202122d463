package main

// A bystander is a small client beside a large load. It writes and reads one key, and renews sessions.

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	bystanderKey = "app/bystander"
	// Writes in a second, and as many reads.
	bystanderRate = 5
	// Each session is renewed three times in its TTL.
	bystanderSessions = 10
	sessionSeconds    = 15
	renewalRate       = 3 * bystanderSessions / sessionSeconds
)

// offerRenewals opens the sessions. A renewal returns whether its session is gone. That counts as a lost session, not as
// a failed request, and a new session takes its place.
func offerRenewals[ID any](w *Workload, open func() (ID, error), renew func(ID) (bool, error)) error {
	sessions, err := dialAll(bystanderSessions, func(int) (*atomic.Value, error) {
		var session atomic.Value
		id, err := open()
		session.Store(id)
		return &session, err
	})
	lost := w.tally("lost sessions")
	var counted sync.Map
	w.offer("renewals", renewalRate, func(int) Client {
		return func(n int) (int, error) {
			session := cycle(sessions, n)
			id := session.Load().(ID)
			if gone, err := renew(id); !gone {
				return 0, err
			}
			if _, known := counted.LoadOrStore(id, true); !known {
				lost.record(0, 0, nil)
			}
			id, err := open()
			if err == nil {
				session.Store(id)
			}
			return 0, err
		}
	})
	return err
}

func prepareHTTPBystander(w *Workload) error {
	const path = "/v1/kv/" + bystanderKey
	connect := func() *Connection { return &Connection{address: w.Servers[0]} }
	if err := connect().call("PUT", path, w.Token, nil, timeout); err != nil {
		return err
	}
	w.offer("writes", bystanderRate, func(int) Client {
		connection := connect()
		return func(n int) (int, error) { return 0, connection.call("PUT", path, w.Token, fmt.Append(nil, n), timeout) }
	})
	w.offer("reads", bystanderRate, func(int) Client {
		connection := connect()
		return func(int) (int, error) { return 0, connection.call("GET", path+"?consistent", w.Token, nil, timeout) }
	})
	// One for each client of the renewals. They are used in turn, so none is idle for long.
	connections := make(chan *Connection, clientSeconds*renewalRate)
	for range cap(connections) {
		connections <- connect()
	}
	open := func() (string, error) {
		connection := <-connections
		defer func() { connections <- connection }()
		body := fmt.Appendf(nil, `{"TTL":"%ds","Checks":[],"NodeChecks":[]}`, sessionSeconds)
		var session struct{ ID string }
		err := connection.call("PUT", "/v1/session/create", w.Token, body, timeout)
		if err == nil {
			err = json.Unmarshal(connection.body, &session)
		}
		return session.ID, err
	}
	return offerRenewals(w, open, func(id string) (bool, error) {
		connection := <-connections
		defer func() { connections <- connection }()
		err := connection.call("PUT", "/v1/session/renew/"+id, w.Token, nil, timeout)
		return errors.As(err, new(Refusal)) && connection.status == 404, err
	})
}

func prepareEtcdBystander(w *Workload) error {
	etcd, err := dialEtcd(w.Servers[0])
	if err != nil {
		return err
	}
	write := func(n int) (int, error) {
		_, err := execute(etcd, clientv3.OpPut(bystanderKey, strconv.Itoa(n)), timeout)
		return 0, err
	}
	read := func(n int) (int, error) {
		return within(timeout, func(ctx context.Context) (int, error) {
			return etcdGet(ctx, etcd, &Load{Paths: []string{bystanderKey}}, n)
		})
	}
	renew := func(lease *clientv3.LeaseGrantResponse) (bool, error) {
		return within(timeout, func(ctx context.Context) (bool, error) {
			_, err := etcd.KeepAliveOnce(ctx, lease.ID)
			return errors.Is(err, rpctypes.ErrLeaseNotFound), err
		})
	}
	w.offer("writes", bystanderRate, func(int) Client { return write })
	w.offer("reads", bystanderRate, func(int) Client { return read })
	if _, err := write(0); err != nil {
		return err
	}
	return offerRenewals(w, func() (*clientv3.LeaseGrantResponse, error) { return grant(etcd, sessionSeconds) }, renew)
}
