package main

import (
	"context"
	"errors"
	"fmt"
	"path"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

const (
	// The most operations that etcd takes in one transaction.
	transactionPuts = 128
	// The size of the pages in which Kubernetes' clients list.
	pageKeys = 500
	// The revisions after load.Revision among which a request chooses an old one.
	oldRevisions = 20_000
	// Long enough that no lease expires during a later measurement.
	renewedLeaseSeconds = 3600
)

// The requests, by their method. Each returns the size of the values in its answer.
var etcdRequests = map[string]func(context.Context, *clientv3.Client, *Load, int) (int, error){
	"GET":    etcdGet,
	"PUT":    etcdPut,
	"TXN":    etcdTransaction,
	"PAGE":   etcdPage,
	"PAST":   etcdPast,
	"LAST":   etcdLastCreated,
	"RESUME": etcdResume,
}

func dialEtcd(addresses ...string) (*clientv3.Client, error) {
	return clientv3.New(clientv3.Config{Endpoints: addresses, DialTimeout: timeout, Logger: zap.NewNop()})
}

// etcdClients opens clients that share one gRPC connection, as the goroutines of a program do. That is etcd's best
// case, because HTTP/2 sends several requests with one system call. Reads are linearizable.
func etcdClients(load *Load) Dialer {
	shared := sync.OnceValues(func() (*clientv3.Client, error) { return dialEtcd(load.Addresses...) })
	return func(int) (Client, error) {
		request, known := etcdRequests[load.Method]
		if !known {
			return nil, fmt.Errorf("unknown method %q", load.Method)
		}
		etcd, err := shared()
		return func(n int) (int, error) {
			ctx, cancel := context.WithTimeout(context.Background(), timeout)
			defer cancel()
			return request(ctx, etcd, load, n)
		}, err
	}
}

func etcdGet(ctx context.Context, etcd *clientv3.Client, load *Load, n int) (int, error) {
	return valueBytes(etcd.Get(ctx, load.path(n)))
}

func etcdPut(ctx context.Context, etcd *clientv3.Client, load *Load, n int) (int, error) {
	_, err := etcd.Put(ctx, load.path(n), string(load.body(n)))
	return 0, err
}

// etcdTransaction puts the keys that are the path and a number of three digits.
func etcdTransaction(ctx context.Context, etcd *clientv3.Client, load *Load, n int) (int, error) {
	puts := make([]clientv3.Op, transactionPuts)
	for number := range puts {
		puts[number] = clientv3.OpPut(fmt.Sprintf("%s%03d", load.path(n), number), string(load.body(n)))
	}
	_, err := etcd.Txn(ctx).Then(puts...).Commit()
	return 0, err
}

// etcdPage reads a full page from the path on. As in Kubernetes, the range goes to the end of the folder, so the server
// must also count the keys after the page.
func etcdPage(ctx context.Context, etcd *clientv3.Client, load *Load, n int) (size int, err error) {
	folder, _ := path.Split(load.path(n))
	end := clientv3.WithRange(clientv3.GetPrefixRangeEnd(folder))
	answer, err := etcd.Get(ctx, load.path(n), end, clientv3.WithLimit(pageKeys), clientv3.WithRev(load.Revision))
	if err != nil {
		return 0, err
	}
	if len(answer.Kvs) != pageKeys {
		return 0, Refusal{"wrong page", fmt.Sprintf("%d keys", len(answer.Kvs))}
	}
	for _, row := range answer.Kvs {
		if load.Revision > 0 && row.ModRevision > load.Revision {
			return 0, Refusal{"wrong page", fmt.Sprintf("%s is from revision %d", row.Key, row.ModRevision)}
		}
		size += len(row.Value)
	}
	return size, nil
}

// etcdPast reads the keys with the path as their prefix, at another old revision each time.
func etcdPast(ctx context.Context, etcd *clientv3.Client, load *Load, n int) (int, error) {
	revision := load.Revision + int64(n)*7919%oldRevisions
	return valueBytes(etcd.Get(ctx, load.path(n), clientv3.WithPrefix(), clientv3.WithRev(revision)))
}

// etcdLastCreated reads the newest key with the path as its prefix, as a waiter for a lock does.
func etcdLastCreated(ctx context.Context, etcd *clientv3.Client, load *Load, n int) (int, error) {
	return valueBytes(etcd.Get(ctx, load.path(n), clientv3.WithLastCreate()...))
}

func valueBytes(answer *clientv3.GetResponse, err error) (size int, _ error) {
	if err != nil {
		return 0, err
	}
	if len(answer.Kvs) == 0 {
		return 0, errors.New("no such key")
	}
	for _, row := range answer.Kvs {
		size += len(row.Value)
	}
	return size, nil
}

// etcdResume watches a key from an old revision on, until its first event.
func etcdResume(ctx context.Context, etcd *clientv3.Client, load *Load, n int) (int, error) {
	answer := <-etcd.Watch(ctx, load.path(n), clientv3.WithRev(load.Revision+1))
	if len(answer.Events) == 0 {
		return 0, errors.Join(errors.New("no event"), answer.Err())
	}
	return len(answer.Events[0].Kv.Value), nil
}

// etcdLeaseClients opens clients that each renew a lease of their own. Like KeepAlive of etcd's client, they keep their
// stream open. KeepAliveOnce would make the server set up a stream for each renewal.
func etcdLeaseClients(load *Load) Dialer {
	shared := sync.OnceValues(func() (*clientv3.Client, error) { return dialEtcd(load.Addresses...) })
	return func(int) (Client, error) {
		etcd, err := shared()
		if err != nil {
			return nil, err
		}
		lease, err := grant(etcd, renewedLeaseSeconds)
		if err != nil {
			return nil, err
		}
		ctx, cancel := context.WithCancel(context.Background())
		stream, err := etcdserverpb.NewLeaseClient(etcd.ActiveConnection()).LeaseKeepAlive(ctx)
		return func(int) (int, error) {
			defer time.AfterFunc(timeout, cancel).Stop()
			if err := stream.Send(&etcdserverpb.LeaseKeepAliveRequest{ID: int64(lease.ID)}); err != nil {
				return 0, err
			}
			answer, err := stream.Recv()
			if err == nil && answer.TTL <= 0 {
				err = errors.New("no such lease")
			}
			return 0, err
		}, err
	}
}

// EtcdWatcher watches one prefix on its own connection.
type EtcdWatcher struct {
	*clientv3.Client
	// It has received all events up to this revision.
	seen atomic.Int64
}

// prepareEtcdWatchers returns when the server has confirmed each watch. An event counts as served, without a latency.
// After the stop, the watchers still receive the events that are under way. So each must see the newest change.
func prepareEtcdWatchers(load *Load, tally *Tally) (func(context.Context), error) {
	watchers, err := dialAll(load.Clients, func(n int) (*EtcdWatcher, error) {
		client, err := dialEtcd(cycle(load.Addresses, n))
		if err != nil {
			return nil, err
		}
		watcher := &EtcdWatcher{Client: client}
		return watcher, watcher.start(load.path(n), tally)
	})
	return func(ctx context.Context) {
		<-ctx.Done()
		if err := catchUp(watchers, load.path(0)); err != nil {
			tally.record(0, 0, err)
		}
	}, err
}

func (watcher *EtcdWatcher) start(prefix string, tally *Tally) error {
	ctx, cancel := context.WithCancel(context.Background())
	defer time.AfterFunc(timeout, cancel).Stop()
	// A watch begins at its server's revision. Without this read, a follower could still lack the previous load's last put.
	if _, err := watcher.Get(ctx, prefix); err != nil {
		return err
	}
	answers := watcher.Watch(ctx, prefix, clientv3.WithPrefix(), clientv3.WithCreatedNotify())
	first := <-answers
	if !first.Created || first.Err() != nil {
		return errors.Join(errors.New("the watch was not created"), first.Err())
	}
	watcher.seen.Store(first.Header.Revision)
	go func() {
		for answer := range answers {
			if err := answer.Err(); err != nil {
				tally.record(0, 0, err)
			}
			for _, event := range answer.Events {
				tally.record(0, len(event.Kv.Value), nil)
				watcher.seen.Store(event.Kv.ModRevision)
			}
		}
	}()
	return nil
}

// catchUp waits until all watchers have reached the store's revision, which a read of any key tells.
func catchUp(watchers []*EtcdWatcher, key string) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	now, err := watchers[0].Get(ctx, key)
	if err != nil {
		return err
	}
	for _, watcher := range watchers {
		for watcher.seen.Load() < now.Header.Revision {
			if ctx.Err() != nil {
				return Refusal{"missing events", fmt.Sprintf("at revision %d of %d", watcher.seen.Load(), now.Header.Revision)}
			}
			time.Sleep(time.Millisecond)
		}
	}
	return nil
}
