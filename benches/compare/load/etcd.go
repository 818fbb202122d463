package main

import (
	"context"
	"errors"
	"sync"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

// etcdClients opens clients that share one gRPC connection, as the goroutines of a program do. That is etcd's best
// case, because HTTP/2 sends several requests with one system call. Reads are linearizable.
func etcdClients(load *Load) Dialer {
	shared := sync.OnceValues(func() (*clientv3.Client, error) {
		return clientv3.New(clientv3.Config{Endpoints: load.Addresses, DialTimeout: timeout, Logger: zap.NewNop()})
	})
	return func(int) (Client, error) {
		etcd, err := shared()
		return func(n int) (int, error) {
			ctx, cancel := context.WithTimeout(context.Background(), timeout)
			defer cancel()
			if load.Method == "PUT" {
				_, err := etcd.Put(ctx, load.path(n), string(load.body(n)))
				return 0, err
			}
			answer, err := etcd.Get(ctx, load.path(n))
			if err != nil {
				return 0, err
			}
			if len(answer.Kvs) == 0 {
				return 0, errors.New("no such key")
			}
			return len(answer.Kvs[0].Value), nil
		}, err
	}
}
