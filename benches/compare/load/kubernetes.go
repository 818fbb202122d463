package main

// The row Kubernetes: the requests that API servers send to etcd.

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	apiServers = 3
	nodeBytes  = 6000
	leaseBytes = 500
	eventBytes = 600
	// An API server attaches so many events to one lease of an hour.
	eventsPerLease = 1000
	// Below etcd's limit of 1.5 MiB for a request.
	transactionBytes = 1 << 20
)

// Resource is a kind of object. The keys sort by their number.
type Resource struct {
	prefix             string
	objects, valueSize int
	// The name of its updates in the report, and their number in a second.
	updates string
	rate    int
}

func resources(w *Workload) (pods, nodes, leases Resource) {
	return Resource{"/registry/pods/", w.size("pods"), w.size("pod_bytes"), "updates of pods", w.size("pod_rate")},
		Resource{"/registry/minions/", w.size("nodes"), nodeBytes, "updates of nodes", w.size("node_rate")},
		Resource{"/registry/leases/", w.size("nodes"), leaseBytes, "renewals of nodes", w.size("renewal_rate")}
}

func (r Resource) key(object int) string {
	return fmt.Sprintf("%snamespace-%05d/object-%08d", r.prefix, object/3000, object)
}

func (r Resource) put(object int, options ...clientv3.OpOption) clientv3.Op {
	return clientv3.OpPut(r.key(object), string(randomValue(r.valueSize)), options...)
}

// within gives one request a timeout.
func within[T any](limit time.Duration, request func(context.Context) (T, error)) (T, error) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	return request(ctx)
}

func execute(etcd clientv3.KV, operation clientv3.Op, limit time.Duration) (clientv3.OpResponse, error) {
	return within(limit, func(ctx context.Context) (clientv3.OpResponse, error) { return etcd.Do(ctx, operation) })
}

func grant(etcd clientv3.Lease, seconds int64) (*clientv3.LeaseGrantResponse, error) {
	return within(timeout, func(ctx context.Context) (*clientv3.LeaseGrantResponse, error) { return etcd.Grant(ctx, seconds) })
}

func fillKubernetes(w *Workload) error {
	etcd, err := dialEtcd(w.Servers[0])
	if err != nil {
		return err
	}
	store := func(r Resource, rounds, batch int) error {
		return w.fill(r.prefix, rounds*r.objects, batch, func() Writer {
			return func(first, end int) error {
				var puts []clientv3.Op
				for n := first; n < end; n++ {
					puts = append(puts, r.put(n%r.objects))
				}
				_, err := execute(etcd, clientv3.OpTxn(nil, puts, nil), fillTimeout)
				return err
			}
		})
	}
	pods, nodes, leases := resources(w)
	for _, r := range []Resource{pods, nodes} {
		if err := store(r, 1, max(1, min(w.Batch, transactionBytes/r.valueSize))); err != nil {
			return err
		}
	}
	// etcd has its last entries in memory. Small ones displace the batches, which no API server would have sent.
	return store(leases, 2, 1)
}

func prepareKubernetes(w *Workload) error {
	clients, err := dialAll(apiServers, func(n int) (*clientv3.Client, error) { return dialEtcd(cycle(w.Servers, n)) })
	if err != nil {
		return err
	}
	pods, nodes, leases := resources(w)
	watched := []Resource{pods, nodes, leases}
	events := w.tally("events delivered to watchers")
	var revision int64
	for _, r := range watched {
		revisions := make([]atomic.Int64, r.objects)
		revision, err = r.list(clients[0], 10_000, func(n int, modified int64) { revisions[n].Store(modified) }, clientv3.WithKeysOnly())
		if err != nil {
			return err
		}
		w.offer(r.updates, r.rate, func(number int) Client {
			return func(n int) (int, error) {
				// A prime scatters the updates over the keys.
				object := n * 7919 % r.objects
				return 0, r.update(cycle(clients, number), object, &revisions[object])
			}
		})
		for _, etcd := range clients {
			go r.watch(etcd, revision, events)
		}
	}
	w.spread("paged lists of all pods", w.size("lists"), func(n int) (int, error) {
		_, err := pods.list(cycle(clients, n), pageKeys, func(int, int64) {})
		return 0, err
	})
	// As in Kubernetes, a compaction goes up to the revision at which the previous one ran.
	w.spread("compactions", w.size("compactions"), func(int) (int, error) {
		return within(timeout, func(ctx context.Context) (int, error) {
			now, err := clients[0].Get(ctx, leases.key(0))
			if err == nil {
				_, err = clients[0].Compact(ctx, revision)
				revision = now.Header.Revision
			}
			return 0, err
		})
	})
	w.verify = func() {
		expected := 0
		for _, r := range watched {
			expected += apiServers * w.tally(r.updates).count()
		}
		awaitEvents(events, expected)
	}
	return offerEvents(w, clients)
}

func offerEvents(w *Workload, clients []*clientv3.Client) error {
	events := Resource{prefix: "/registry/events/", valueSize: eventBytes, rate: w.size("event_rate")}
	leases, err := dialAll(1+int(w.Seconds)*events.rate/eventsPerLease, func(int) (*clientv3.LeaseGrantResponse, error) {
		return grant(clients[0], 3600)
	})
	w.offer("new Event objects", events.rate, func(number int) Client {
		return func(n int) (int, error) {
			lease := clientv3.WithLease(cycle(leases, n/eventsPerLease).ID)
			return 0, events.update(cycle(clients, number), n, new(atomic.Int64), lease)
		}
	})
	return err
}

// update writes an object if it still has the cached revision, and tries again after a conflict.
func (r Resource) update(etcd clientv3.KV, object int, cached *atomic.Int64, options ...clientv3.OpOption) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	key := r.key(object)
	for {
		unchanged := clientv3.Compare(clientv3.ModRevision(key), "=", cached.Load())
		response, err := etcd.Txn(ctx).If(unchanged).Then(r.put(object, options...)).Else(clientv3.OpGet(key)).Commit()
		if err != nil {
			return err
		}
		if response.Succeeded {
			cached.Store(response.Header.Revision)
			return nil
		}
		rows := response.Responses[0].GetResponseRange().Kvs
		if len(rows) == 0 {
			return Refusal{"missing key", key}
		}
		cached.Store(rows[0].ModRevision)
	}
}

// list visits the mod revision of all objects, in pages of one revision, which it returns.
func (r Resource) list(etcd clientv3.KV, limit int64, visit func(int, int64), options ...clientv3.OpOption) (revision int64, err error) {
	options = append(options, clientv3.WithRange(clientv3.GetPrefixRangeEnd(r.prefix)), clientv3.WithLimit(limit))
	for from, n := r.prefix, 0; n < r.objects; {
		response, err := execute(etcd, clientv3.OpGet(from, append(options, clientv3.WithRev(revision))...), time.Minute)
		if err != nil {
			return 0, err
		}
		page := response.Get()
		if revision == 0 {
			revision = page.Header.Revision
		}
		if len(page.Kvs) != min(int(limit), r.objects-n) || string(page.Kvs[0].Key) != r.key(n) {
			return 0, Refusal{"wrong page", fmt.Sprintf("%d keys from %q", len(page.Kvs), from)}
		}
		for _, row := range page.Kvs {
			if row.ModRevision > revision {
				return 0, Refusal{"wrong page", fmt.Sprintf("%s is newer than its list", row.Key)}
			}
			visit(n, row.ModRevision)
			n++
		}
		from = r.key(n-1) + "\x00"
	}
	return revision, nil
}

func (r Resource) watch(etcd clientv3.Watcher, after int64, tally *Tally) {
	options := []clientv3.OpOption{clientv3.WithPrefix(), clientv3.WithPrevKV(), clientv3.WithRev(after + 1)}
	for response := range etcd.Watch(context.Background(), r.prefix, options...) {
		if err := response.Err(); err != nil {
			tally.record(0, 0, err)
		}
		for _, event := range response.Events {
			var err error
			if event.Kv.ModRevision <= after || event.PrevKv == nil || len(event.Kv.Value) != r.valueSize {
				err = refuse("wrong event", event.Kv.Key)
			}
			after = event.Kv.ModRevision
			tally.record(0, len(event.Kv.Value), err)
		}
	}
}

func awaitEvents(events *Tally, expected int) {
	for deadline := time.Now().Add(timeout); events.count() < expected; time.Sleep(statusInterval) {
		if time.Now().After(deadline) {
			events.record(0, 0, Refusal{"missing events", fmt.Sprintf("%d of %d arrived", events.count(), expected)})
			return
		}
	}
}
