// A load balancer with Consul's own client. It registers itself, and sends requests to the healthy instances of `web`
// in turn. Arguments: the address of the agent and its own address.
package main

import (
	"log"
	"net/http"
	"net/http/httputil"
	"os"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/hashicorp/consul/api"
)

var instances atomic.Value // []string

func main() {
	client, err := api.NewClient(&api.Config{Address: os.Args[1]})
	check(err)
	service := &api.AgentServiceRegistration{Name: "balancer", Address: os.Args[2], Port: 80, Check: &api.AgentServiceCheck{TTL: "10s"}}
	check(client.Agent().ServiceRegister(service))
	instances.Store([]string{})
	go report(client)
	go follow(client)

	var turn atomic.Uint64
	check(http.ListenAndServe(":80", &httputil.ReverseProxy{Rewrite: func(request *httputil.ProxyRequest) {
		request.Out.URL.Scheme = "http"
		if known := instances.Load().([]string); len(known) > 0 {
			request.Out.URL.Host = known[turn.Add(1)%uint64(len(known))]
		}
	}}))
}

func report(client *api.Client) {
	for ; ; time.Sleep(3 * time.Second) {
		if err := client.Agent().UpdateTTL("service:balancer", "at work", api.HealthPassing); err != nil {
			log.Print(err)
		}
	}
}

func follow(client *api.Client) {
	var index uint64
	for {
		entries, meta, err := client.Health().Service("web", "", true, &api.QueryOptions{WaitIndex: index})
		if err != nil {
			log.Print(err)
			time.Sleep(time.Second)
			continue
		}
		index = meta.LastIndex
		known := []string{}
		for _, entry := range entries {
			known = append(known, entry.Service.Address+":"+strconv.Itoa(entry.Service.Port))
		}
		instances.Store(known)
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
