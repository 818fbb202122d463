package main

// The row Roblox: a large catalog, changes of checks and tokens, and the watchers of one large service.

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"time"
)

const (
	largeService          = "/v1/health/service/large"
	smallServiceInstances = 20
	// One of so many watchers verifies its responses. The others discard them.
	watchersPerSample = 100
)

// Catalog numbers the instances. The first ones belong to the large service.
type Catalog struct{ hosts, instances, large int }

func newCatalog(w *Workload) Catalog {
	return Catalog{w.size("hosts"), w.size("instances"), w.size("large_instances")}
}

func (c Catalog) service(instance int) string {
	if instance < c.large {
		return "large"
	}
	return fmt.Sprint("web-", instance/smallServiceInstances)
}

func (c Catalog) appendNode(body []byte, host int) []byte {
	const form = `{"Node":{"Verb":"set","Node":{"Node":"node-%d","Address":"%s","Meta":{"zone":"zone-%d"}}}}`
	return fmt.Appendf(body, form, host, loopback(host), host%3)
}

func (c Catalog) appendInstance(body []byte, instance int) []byte {
	const form = `{"Service":{"Verb":"set","Node":"node-%d","Service":{"ID":"task-%d","Service":"%s","Address":"%s",` +
		`"Port":8080,"Tags":["http","production"],"Meta":{"version":"1.4.2"}}}},`
	body = fmt.Appendf(body, form, instance%c.hosts, instance, c.service(instance), loopback(c.hosts+instance))
	return c.appendCheck(body, instance, "passing")
}

func (c Catalog) appendCheck(body []byte, instance int, status string) []byte {
	const form = `{"Check":{"Verb":"set","Check":{"Node":"node-%d","CheckID":"service:task-%[2]d","ServiceID":"task-%[2]d",` +
		`"Name":"http","Status":"%s","Output":"200 OK"}}}`
	return fmt.Appendf(body, form, instance%c.hosts, instance, status)
}

func loopback(n int) string {
	return fmt.Sprintf("127.%d.%d.%d", 1+n/62_500%250, n/250%250, n%250+1)
}

func fillRoblox(w *Workload) error {
	catalog := newCatalog(w)
	if catalog.large >= catalog.instances || w.size("large_changes") > catalog.large {
		return errors.New("large_instances must be below instances, and at least large_changes")
	}
	if err := w.fillTransactions("nodes", catalog.hosts, 1, catalog.appendNode); err != nil {
		return err
	}
	return w.fillTransactions("instances", catalog.instances, 2, catalog.appendInstance)
}

// prepareRoblox leaves the changes of the large service to the harness, which counts the bytes of each.
func prepareRoblox(w *Workload) error {
	catalog := newCatalog(w)
	small := catalog.instances - catalog.large
	w.offer("changes of other checks", w.size("check_rate"), func(int) Client {
		connection := &Connection{address: w.Servers[0]}
		return func(n int) (int, error) {
			body := catalog.appendCheck([]byte("["), catalog.large+n%small, cycle([]string{"critical", "passing"}, n/small))
			return 0, connection.call("PUT", "/v1/txn", w.Token, append(body, ']'), timeout)
		}
	})
	w.offer("tokens created and deleted", w.size("token_rate"), func(int) Client {
		connection := &Connection{address: w.Servers[0]}
		return func(int) (int, error) {
			token, err := createToken(connection, w.Token)
			if err != nil {
				return 0, err
			}
			return 0, connection.call("DELETE", "/v1/acl/token/"+token.AccessorID, w.Token, nil, timeout)
		}
	})
	return startServiceWatchers(w)
}

// Token may read all nodes and services.
type Token struct{ AccessorID, SecretID string }

func createToken(connection *Connection, management string) (token Token, err error) {
	if err = connection.call("PUT", "/v1/acl/token", management, []byte(`{"Policies":[{"Name":"dns"}]}`), timeout); err == nil {
		err = json.Unmarshal(connection.body, &token)
	}
	return token, err
}

// startServiceWatchers gives all watchers the current index, which saves a first response for each.
func startServiceWatchers(w *Workload) error {
	tokens := make([]Token, w.size("watchers"))
	err := w.fill("tokens", len(tokens), 1, func() Writer {
		connection := &Connection{address: w.Servers[0]}
		return func(n, _ int) (err error) {
			tokens[n], err = createToken(connection, w.Token)
			return err
		}
	})
	if err != nil {
		return err
	}
	first := &Connection{address: w.Agents[0]}
	if err := retry(func() error { return first.call("GET", largeService, tokens[0].SecretID, nil, timeout) }); err != nil {
		return err
	}
	for n, token := range tokens {
		sampled := n/len(w.Agents)%watchersPerSample == 0
		go watchService(w, &Connection{address: cycle(w.Agents, n), discard: !sampled}, token.SecretID, first.index)
		time.Sleep(10 * time.Millisecond)
	}
	return nil
}

// watchService expects one more check with a warning in each new list.
func watchService(w *Workload, connection *Connection, token string, index uint64) {
	lists := w.tally("lists delivered to watchers")
	for changes := 0; ; {
		path := fmt.Sprintf("%s?stale&wait=10m&index=%d", largeService, index)
		if err := connection.call("GET", path, token, nil, 30*time.Minute); err != nil {
			lists.record(0, 0, err)
			time.Sleep(time.Second)
		} else if connection.index <= index {
			w.tally("lists without a change").record(0, connection.size, nil)
		} else {
			index = connection.index
			changes++
			if !connection.discard {
				err = verifyList(connection.body, w.size("large_instances"), changes)
			}
			lists.record(0, connection.size, err)
		}
	}
}

func verifyList(body []byte, instances, warnings int) error {
	found, warned := bytes.Count(body, []byte(`"Service":"large"`)), bytes.Count(body, []byte(`"Status":"warning"`))
	if found != instances || warned != warnings {
		return Refusal{"wrong list", fmt.Sprintf("%d of %d instances, %d of %d warnings", found, instances, warned, warnings)}
	}
	return nil
}
