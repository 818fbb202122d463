package main

import (
	"errors"
	"math"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// Result is what a run reports. harness/load.py describes the fields.
type Result struct {
	Seconds      float64           `json:"seconds"`
	Served       int               `json:"served"`
	Unsent       int64             `json:"unsent"`
	Wakes        int64             `json:"wakes"`
	Errors       map[string]int    `json:"errors"`
	Examples     map[string]string `json:"examples"`
	AnswerBytes  int               `json:"answer_bytes"`
	P50          float64           `json:"p50"`
	P99          float64           `json:"p99"`
	Longest      float64           `json:"longest"`
	ErrorP50     float64           `json:"error_p50"`
	ErrorP99     float64           `json:"error_p99"`
	GeneratorCPU float64           `json:"generator_cpu"`
}

// Refusal is an answer that is not the wanted one. Refusals are counted by their kind.
type Refusal struct{ kind, text string }

func (refusal Refusal) Error() string { return refusal.kind + ": " + refusal.text }

func refuse(kind string, text []byte) error {
	return Refusal{kind, string(text[:min(len(text), 200)])}
}

// Tally collects the outcomes of all clients.
type Tally struct {
	unsent, wakes  atomic.Int64
	mutex          sync.Mutex
	served, failed []time.Duration
	bytes          int
	errors         map[string]int
	examples       map[string]string
}

func newTally() *Tally {
	return &Tally{errors: map[string]int{}, examples: map[string]string{}}
}

func (tally *Tally) record(latency time.Duration, size int, err error) {
	tally.mutex.Lock()
	defer tally.mutex.Unlock()
	if err == nil {
		tally.served = append(tally.served, latency)
		tally.bytes += size
		return
	}
	kind, text := classify(err)
	tally.failed = append(tally.failed, latency)
	tally.errors[kind]++
	tally.examples[kind] = text
}

// count returns the number of served requests.
func (tally *Tally) count() int {
	tally.mutex.Lock()
	defer tally.mutex.Unlock()
	return len(tally.served)
}

func classify(err error) (kind, text string) {
	var refusal Refusal
	var network net.Error
	switch {
	case errors.As(err, &refusal):
		return refusal.kind, refusal.text
	case errors.As(err, &network) && network.Timeout():
		return "timeout", err.Error()
	default:
		return "no answer", err.Error()
	}
}

// result ends the tally: it keeps the lock, because watchers still run.
func (tally *Tally) result(elapsed, cpu time.Duration) Result {
	tally.mutex.Lock()
	slices.Sort(tally.served)
	slices.Sort(tally.failed)
	return Result{
		Seconds:      elapsed.Seconds(),
		Served:       len(tally.served),
		Unsent:       tally.unsent.Load(),
		Wakes:        tally.wakes.Load(),
		Errors:       tally.errors,
		Examples:     tally.examples,
		AnswerBytes:  tally.bytes / max(len(tally.served), 1),
		P50:          quantile(tally.served, 0.5),
		P99:          quantile(tally.served, 0.99),
		Longest:      quantile(tally.served, 1),
		ErrorP50:     quantile(tally.failed, 0.5),
		ErrorP99:     quantile(tally.failed, 0.99),
		GeneratorCPU: cpu.Seconds(),
	}
}

// quantile uses the nearest rank, and returns seconds.
func quantile(sorted []time.Duration, share float64) float64 {
	if len(sorted) == 0 {
		return 0
	}
	return sorted[int(math.Ceil(share*float64(len(sorted))))-1].Seconds()
}

func cpuTime() time.Duration {
	var usage syscall.Rusage
	syscall.Getrusage(syscall.RUSAGE_SELF, &usage)
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
