package main

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// Client sends request number n, waits for the answer, and returns its size.
type Client func(n int) (int, error)

// Dialer connects the client with this number.
type Dialer func(number int) (Client, error)

// dialAll connects a few clients at a time, so that the server's listen queue does not overflow.
func dialAll[T any](count int, dial func(int) (T, error)) ([]T, error) {
	clients, failures := make([]T, count), make([]error, count)
	slots := make(chan struct{}, 32)
	var group sync.WaitGroup
	for number := range count {
		slots <- struct{}{}
		group.Go(func() {
			clients[number], failures[number] = dial(number)
			<-slots
		})
	}
	group.Wait()
	for _, err := range failures {
		if err != nil {
			return nil, err
		}
	}
	return clients, nil
}

// closedLoop lets each client send its next request when it has an answer. A count of 0 is no limit.
func closedLoop(ctx context.Context, clients []Client, count int, tally *Tally) {
	var next atomic.Int64
	var group sync.WaitGroup
	for _, client := range clients {
		group.Go(func() {
			for ctx.Err() == nil {
				n := int(next.Add(1) - 1)
				if count > 0 && n >= count {
					return
				}
				begun := time.Now()
				size, err := client(n)
				tally.record(time.Since(begun), size, err)
			}
		})
	}
	group.Wait()
}

// openLoop offers requests at a fixed rate, whatever the server does. A latency begins when its request is due, so it
// includes the wait for a free connection. One request for each connection can wait; any further one counts as unsent.
func openLoop(ctx context.Context, clients []Client, rate float64, tally *Tally) {
	type request struct {
		n   int
		due time.Time
	}
	queue := make(chan request, len(clients))
	var group sync.WaitGroup
	for _, client := range clients {
		group.Go(func() {
			for request := range queue {
				size, err := client(request.n)
				tally.record(time.Since(request.due), size, err)
			}
		})
	}
	begun := time.Now()
	for n := 0; ctx.Err() == nil; n++ {
		due := begun.Add(time.Duration(float64(n) / rate * float64(time.Second)))
		time.Sleep(time.Until(due))
		select {
		case queue <- request{n, due}:
		default:
			tally.unsent.Add(1)
		}
	}
	close(queue)
	group.Wait()
}
