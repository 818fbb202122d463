// Load is the load generator of benches/compare.
//
// It reads one Load as JSON from its standard input, connects, prints "ready", sends requests, and prints one Result as
// JSON. It stops after Seconds, after Count requests, or at the end of its input, whichever comes first.
//
// With the arguments "serve ADDRESS", it is the server for the protocols tcp and tcp-once instead. With
// "delay DURATION FRONT BACK SOURCE", it is a relay that delays TCP. With "workload", it runs a Workload. With
// "candidates KIND TTL", it takes part in elections.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"os"
	"runtime/debug"
	"time"
)

// How long a request may take before it counts as an error.
const timeout = 15 * time.Second

var protocols = map[string]func(*Load) Dialer{
	"http":       httpClients,
	"dns":        dnsClients,
	"tcp":        tcpClients,
	"tcp-once":   tcpOnceClients,
	"etcd":       etcdClients,
	"etcd-lease": etcdLeaseClients,
	"zookeeper":  zookeeperClients,
}

func main() {
	log.SetFlags(0)
	debug.SetGCPercent(400)
	if len(os.Args) == 3 && os.Args[1] == "serve" {
		log.Fatalf("load: %v", serveTCP(os.Args[2]))
	}
	if len(os.Args) == 6 && os.Args[1] == "delay" {
		delay, err := time.ParseDuration(os.Args[2])
		if err == nil {
			err = serveDelay(delay, os.Args[3], os.Args[4], os.Args[5])
		}
		log.Fatalf("load: %v", err)
	}
	if len(os.Args) == 2 && os.Args[1] == "workload" {
		if err := runWorkload(); err != nil {
			log.Fatalf("load: %v", err)
		}
		return
	}
	if len(os.Args) == 4 && os.Args[1] == "candidates" {
		ttl, err := time.ParseDuration(os.Args[3])
		if err == nil {
			err = runCandidates(os.Args[2], ttl)
		}
		if err != nil {
			log.Fatalf("load: %v", err)
		}
		return
	}
	var load Load
	input := json.NewDecoder(os.Stdin)
	input.DisallowUnknownFields()
	if err := input.Decode(&load); err != nil {
		log.Fatalf("load: invalid input: %v", err)
	}
	if load.Clients < 1 || len(load.Addresses) == 0 || len(load.Paths) == 0 {
		log.Fatal("load: clients, addresses and paths are required")
	}

	tally := newTally()
	run, err := prepare(&load, tally)
	if err != nil {
		log.Fatalf("load: cannot connect: %v", err)
	}
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	go func() {
		io.Copy(io.Discard, os.Stdin)
		stop()
	}()
	if load.Seconds > 0 {
		time.AfterFunc(time.Duration(load.Seconds*float64(time.Second)), stop)
	}

	fmt.Println("ready")
	begun, cpu := time.Now(), cpuTime()
	run(ctx)
	if err := json.NewEncoder(os.Stdout).Encode(tally.result(time.Since(begun), cpuTime()-cpu)); err != nil {
		log.Fatalf("load: %v", err)
	}
}

// prepare opens all connections, and returns the part that is measured.
func prepare(load *Load, tally *Tally) (func(context.Context), error) {
	if load.Protocol == "watch" {
		return prepareWatchers(load, tally)
	}
	if load.Protocol == "etcd-watch" {
		return prepareEtcdWatchers(load, tally)
	}
	if load.Protocol == "xds" {
		return prepareSubscribers(load, tally)
	}
	protocol, known := protocols[load.Protocol]
	if !known {
		return nil, fmt.Errorf("unknown protocol %q", load.Protocol)
	}
	clients, err := dialAll(load.Clients, protocol(load))
	if load.Rate > 0 {
		return func(ctx context.Context) { openLoop(ctx, clients, load.Rate, tally) }, err
	}
	return func(ctx context.Context) { closedLoop(ctx, clients, load.Count, tally) }, err
}
