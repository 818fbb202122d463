// Behaviour of the official client that programs rely on. tests/api/habits lists more.
package main

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/hashicorp/consul/api"
)

func habits(client *api.Client) {
	// Vault and OpenBao find out whether a transaction can have 128 operations by asking for a missing key.
	var many api.TxnOps
	for range 128 {
		many = append(many, &api.TxnOp{KV: &api.KVTxnOp{Verb: api.KVGetOrEmpty, Key: "go/habits/none"}})
	}
	ok, answer, _, err := client.Txn().Txn(many, nil)
	must(err)
	check(ok && len(answer.Results) == 128 && len(answer.Errors) == 0, "a transaction of 128 operations", answer)

	// OpenTofu and Terraform store a state as a whole if it fits, and in pieces if the error says "too large".
	state := api.KVTxnOps{{Verb: api.KVSet, Key: "go/habits/state", Value: bytes.Repeat([]byte("x"), 512*1024)}}
	_, _, _, err = client.KV().Txn(state, nil)
	check(err != nil && strings.Contains(err.Error(), "too large"), "a state that is too large", err)

	// Vault and OpenBao write only under their lock, and check it first in a transaction. If the lock is lost for any
	// reason, operation 0 fails.
	const lock = "go/habits/lock"
	session, _, err := client.Session().Create(&api.SessionEntry{TTL: "10s"}, nil)
	must(err)
	write := func() bool {
		ok, answer, _, err := client.KV().Txn(api.KVTxnOps{
			{Verb: api.KVCheckSession, Key: lock, Session: session}, {Verb: api.KVSet, Key: "go/habits/guarded"},
		}, nil)
		must(err)
		check(ok || answer.Errors[0].OpIndex == 0, "the operation that failed", answer)
		return ok
	}
	check(!write(), "a write under a lock that there is not")
	_, _, err = client.KV().Acquire(&api.KVPair{Key: lock, Session: session}, nil)
	must(err)
	check(write(), "a write under a lock")
	_, err = client.Session().Destroy(session, nil)
	must(err)
	check(!write(), "a write under a lock that is lost")

	// Traefik compares two answers about a service, so both must list the instances in the same order.
	for number, id := range []string{"c", "a", "d", "b"} {
		_, err := client.Catalog().Register(&api.CatalogRegistration{
			Node: fmt.Sprint("go-habits-", number%2), Address: "10.0.0.1",
			Service: &api.AgentService{ID: id, Service: "go-habits"},
		}, nil)
		must(err)
	}
	options := &api.QueryOptions{UseCache: true}
	instances, _, err := client.Catalog().Service("go-habits", "", options)
	must(err)
	entries, _, err := client.Health().Service("go-habits", "", false, options)
	must(err)
	check(len(instances) == 4 && len(entries) == 4, "instances", instances, entries)
	for at := range instances {
		check(instances[at].ServiceID == entries[at].Service.ID, "the order of instances at", at)
	}
	for number := range 2 {
		_, err := client.Catalog().Deregister(&api.CatalogDeregistration{Node: fmt.Sprint("go-habits-", number)}, nil)
		must(err)
	}
}
