package main

// The workloads of the scenario `large`. Unlike a Load, a workload makes its own data and mixes several operations.

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// Loading is not measured, so it outlasts an election or a stalled disk.
	fillAttempts = 20
	fillTimeout  = time.Minute
	// An open loop has clients for the requests of so many seconds, and queues as many.
	clientSeconds = 5
	// How often a workload prints its Status.
	statusInterval = 250 * time.Millisecond
)

// Each function does what is not measured, and adds the tasks that are.
var workloads = map[string]func(*Workload) error{
	"roblox-fill":     fillRoblox,
	"roblox":          prepareRoblox,
	"kubernetes-fill": fillKubernetes,
	"kubernetes":      prepareKubernetes,
	"vault-fill":      fillVault,
	"http-bystander":  prepareHTTPBystander,
	"etcd-bystander":  prepareEtcdBystander,
}

// Workload is read as JSON. harness/workload.py describes the fields.
type Workload struct {
	Name    string         `json:"name"`
	Servers []string       `json:"servers"`
	Agents  []string       `json:"agents"`
	Token   string         `json:"token"`
	Batch   int            `json:"batch"`
	Sizes   map[string]int `json:"sizes"`
	Seconds float64        `json:"seconds"`

	tasks []func(context.Context)
	// Runs after the last task, unless it is nil.
	verify func()
	// The *Tally of each operation, by its name.
	tallies sync.Map
}

// Status is one line of the output. Only the last line has results.
type Status struct {
	// preparing, ready, running, done or ended
	State   string            `json:"state"`
	Served  map[string]int    `json:"served"`
	Results map[string]Result `json:"results"`
}

// runWorkload prepares the workload, and starts its tasks at the next JSON value of the input. It prints the results
// when the input has ended and the tasks have returned.
func runWorkload() error {
	var w Workload
	input := json.NewDecoder(os.Stdin)
	input.DisallowUnknownFields()
	if err := input.Decode(&w); err != nil {
		return err
	}
	prepare, known := workloads[w.Name]
	if !known {
		return fmt.Errorf("unknown workload %q", w.Name)
	}
	w.reportDuring("preparing", func() {
		if err := prepare(&w); err != nil {
			log.Fatalf("load: %s: %v", w.Name, err)
		}
	})
	w.reportDuring("ready", func() { input.Decode(new(any)) })
	ctx, stop := context.WithCancel(context.Background())
	go func() {
		io.Copy(io.Discard, os.Stdin)
		stop()
	}()
	begun, cpu := time.Now(), cpuTime()
	w.reportDuring("running", func() { w.run(ctx) })
	w.reportDuring("done", func() { <-ctx.Done() })
	last := w.status("ended")
	for name, tally := range w.tallies.Range {
		last.Results[name.(string)] = tally.(*Tally).result(time.Since(begun), cpuTime()-cpu)
	}
	return json.NewEncoder(os.Stdout).Encode(last)
}

func (w *Workload) run(ctx context.Context) {
	if w.Seconds > 0 {
		var cancel func()
		ctx, cancel = context.WithTimeout(ctx, w.duration())
		defer cancel()
	}
	var group sync.WaitGroup
	for _, task := range w.tasks {
		group.Go(func() { task(ctx) })
	}
	group.Wait()
	if w.verify != nil {
		w.verify()
	}
}

func (w *Workload) reportDuring(state string, work func()) {
	done := make(chan struct{})
	go func() {
		work()
		close(done)
	}()
	for {
		json.NewEncoder(os.Stdout).Encode(w.status(state))
		select {
		case <-done:
			return
		case <-time.After(statusInterval):
		}
	}
}

func (w *Workload) status(state string) Status {
	status := Status{state, map[string]int{}, map[string]Result{}}
	for name, tally := range w.tallies.Range {
		status.Served[name.(string)] = tally.(*Tally).count()
	}
	return status
}

func (w *Workload) duration() time.Duration {
	return time.Duration(w.Seconds * float64(time.Second))
}

func (w *Workload) size(name string) int {
	if w.Sizes[name] < 1 {
		log.Fatalf("load: %s needs the size %s", w.Name, name)
	}
	return w.Sizes[name]
}

func (w *Workload) tally(name string) *Tally {
	tally, _ := w.tallies.LoadOrStore(name, newTally())
	return tally.(*Tally)
}

// offer adds an open loop.
func (w *Workload) offer(name string, rate int, newClient func(number int) Client) {
	clients := make([]Client, clientSeconds*rate)
	for number := range clients {
		clients[number] = newClient(number)
	}
	tally := w.tally(name)
	w.tasks = append(w.tasks, func(ctx context.Context) { openLoop(ctx, clients, float64(rate), tally) })
}

// spread adds an operation that runs count times, evenly spread over the run. A late one is not left out.
func (w *Workload) spread(name string, count int, client Client) {
	tally := w.tally(name)
	w.tasks = append(w.tasks, func(context.Context) {
		first := time.Now()
		for n := range count {
			time.Sleep(time.Until(first.Add(w.duration() * time.Duration(n+1) / time.Duration(count+1))))
			begun := time.Now()
			size, err := client(n)
			tally.record(time.Since(begun), size, err)
		}
	})
}

// Writer stores the rows from first to before end, with one request that can be repeated.
type Writer func(first, end int) error

// fill stores rows in batches. Small batches get more writers, so that they share the servers' syncs.
func (w *Workload) fill(name string, rows, batch int, newWriter func() Writer) error {
	batches := (rows + batch - 1) / batch
	label := fmt.Sprintf("of %d batches of %s", batches, name)
	// The tally only shows progress.
	tally := w.tally(label)
	defer w.tallies.Delete(label)
	var next atomic.Int64
	_, err := dialAll(max(4, 32/batch), func(int) (Writer, error) {
		write := newWriter()
		for {
			first := int(next.Add(1)-1) * batch
			if first >= rows {
				return write, nil
			}
			if err := retry(func() error { return write(first, min(first+batch, rows)) }); err != nil {
				return write, fmt.Errorf("storing %s: %w", name, err)
			}
			tally.record(0, 0, nil)
		}
	})
	return err
}

// fillTransactions stores rows with Consul's transactions. encode appends the operations of one row.
func (w *Workload) fillTransactions(name string, rows, operations int, encode func(body []byte, row int) []byte) error {
	return w.fill(name, rows, w.Batch/operations, func() Writer {
		connection := &Connection{address: w.Servers[0], discard: true}
		var body []byte
		return func(first, end int) error {
			body = append(body[:0], '[')
			for row := first; row < end; row++ {
				body = append(encode(body, row), ',')
			}
			body[len(body)-1] = ']'
			return connection.call("PUT", "/v1/txn", w.Token, body, fillTimeout)
		}
	})
}

func retry(attempt func() error) (err error) {
	for range fillAttempts {
		if err = attempt(); err == nil {
			break
		}
		time.Sleep(time.Second)
	}
	return err
}

var randomPool = sync.OnceValue(func() []byte {
	pool := make([]byte, 32<<20)
	rand.NewChaCha8([32]byte{}).Read(pool)
	return pool
})

// randomValue returns bytes that do not compress. The caller must not change them.
func randomValue(size int) []byte {
	return randomPool()[rand.IntN(len(randomPool())-size):][:size]
}
