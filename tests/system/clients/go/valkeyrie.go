// The store library of Traefik and stolon, unmodified: keys, keys that need renewals, and elections.
package main

import (
	"context"
	"errors"
	"os"
	"time"

	"github.com/hashicorp/consul/api"
	"github.com/kvtools/consul"
	"github.com/kvtools/valkeyrie/store"
)

func valkeyrie(client *api.Client) {
	ctx := context.Background()
	kv, err := consul.New(ctx, []string{os.Getenv("CONSUL_HTTP_ADDR")}, nil)
	must(err)

	// It uses the index of an answer for check-and-set, even if other keys have changed.
	const register = "go/valkeyrie/register"
	_, _, err = kv.AtomicPut(ctx, register, []byte("1"), nil, nil)
	must(err)
	_, _, err = kv.AtomicPut(ctx, register, []byte("1"), nil, nil)
	check(errors.Is(err, store.ErrKeyExists), "a register that is made twice", err)
	must(kv.Put(ctx, "go/valkeyrie/other", nil, nil))
	must(kv.Delete(ctx, "go/valkeyrie/other"))
	read, err := kv.Get(ctx, register, nil)
	must(err)
	_, _, err = kv.AtomicPut(ctx, register, []byte("2"), read, nil)
	must(err)
	_, _, err = kv.AtomicPut(ctx, register, []byte("3"), read, nil)
	check(errors.Is(err, store.ErrKeyModified), "a register that has changed since", err)

	// It locks a key with a TTL once, and then writes it without naming the lock.
	const alive = "go/valkeyrie/alive"
	for _, value := range []string{"1", "2"} {
		must(kv.Put(ctx, alive, []byte(value), &store.WriteOptions{TTL: 20 * time.Second}))
	}
	pair, _, err := client.KV().Get(alive, nil)
	must(err)
	check(string(pair.Value) == "2" && pair.Session != "", "a key with a TTL", pair)
	_, err = client.Session().Destroy(pair.Session, nil)
	must(err)
	there, err := kv.Exists(ctx, alive, nil)
	must(err)
	check(!there, "a key whose session has ended")

	candidate := func(name string) store.Locker {
		lock, err := kv.NewLock(ctx, "go/valkeyrie/leader", &store.LockOptions{
			Value: []byte(name), TTL: 20 * time.Second, RenewLock: make(chan struct{}),
		})
		must(err)
		return lock
	}
	first, second := candidate("first"), candidate("second")
	lost, err := first.Lock(ctx)
	must(err)
	elected := make(chan error)
	go func() {
		_, err := second.Lock(ctx)
		elected <- err
	}()
	must(first.Unlock(ctx))
	<-lost
	must(<-elected)
	leader, err := kv.Get(ctx, "go/valkeyrie/leader", nil)
	must(err)
	check(string(leader.Value) == "second", "the next leader", leader)
	must(second.Unlock(ctx))
	must(kv.DeleteTree(ctx, "go/valkeyrie"))

	// It destroys the sessions of its locks in the background.
	for {
		sessions, _, err := client.Session().List(nil)
		must(err)
		if len(sessions) == 0 {
			return
		}
		time.Sleep(10 * time.Millisecond)
	}
}
